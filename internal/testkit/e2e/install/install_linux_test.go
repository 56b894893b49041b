package install

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const (
	installPage    = "docs/start/install.md"
	deployPage     = "docs/operate/deploy.md"
	containersPage = "docs/operate/containers.md"
)

// installCommands returns the commands that the manual's table gives for installing and removing
// with one installation method.
func installCommands(t *testing.T, method string) (install, remove string) {
	t.Helper()
	section, _ := parseSection(t, installPage, "Install, upgrade or remove")
	row := regexp.MustCompile(`(?m)^\| ` + method + ".*? \\| `(.*)` \\| (.*) \\|$").FindStringSubmatch(section)
	if row == nil {
		t.Fatalf("%s does not say how to install from %s", installPage, method)
	}
	if other, ok := strings.CutPrefix(row[2], "same as "); ok {
		_, row[2] = installCommands(t, other)
	}
	return row[1], strings.Trim(row[2], "`")
}

// checkServiceLifecycle installs, starts, reloads, upgrades and removes a node under systemd, with
// the commands from the manual. The steps in finalSteps run at the end.
func checkServiceLifecycle(t *testing.T, work, method string, finalSteps ...e2e.Step) {
	t.Helper()
	install, remove := installCommands(t, method)
	_, manualSetup := parseSection(t, installPage, "Install, upgrade or remove")
	if method == "deb" || method == "rpm" {
		manualSetup = nil
	}
	section, start := parseSection(t, deployPage, "Start the systemd service")
	_, settings, _ := strings.Cut(section, "```yaml\n")
	settings, _, _ = strings.Cut(settings, "```")
	s := slices.Concat(e2e.Session{{Commands: install + "\n"}}, manualSetup, e2e.Session{
		{Commands: "systemctl is-active cartwheel || true\n", WantLines: []string{"inactive"}},
		{Commands: "systemctl start cartwheel || systemctl show cartwheel\n", WantTexts: []string{"ExecMainStatus=2", "SubState=failed"}},
		// Fill in only the empty settings, so that the test uses the packaged values for all
		// others.
		{Commands: `while read -r key value; do sed -i "s|^$key$|& $value|" /etc/cartwheel/cartwheel.yaml; done <<<'` + settings + "'\n" +
			"cat /etc/cartwheel/cartwheel.yaml\n", WantLines: strings.Split(strings.TrimSpace(settings), "\n")},
	}, start, e2e.Session{{Commands: lab.ReadFile(t, "internal/testkit/e2e/testdata/install/service.sh")}}, finalSteps)
	prelude := fmt.Sprintf("upgrade() { %s; }\nremove() { %s; }\n", strings.Replace(install, "dist/", "next/", 1), remove)
	output := runUnderSystemd(t, work, prelude, s)
	t.Attr("systemd", regexp.MustCompile(`exposure level.*: [\d.]+`).FindString(output))
}

func TestInstallService(t *testing.T) {
	t.Parallel()
	checkServiceLifecycle(t, newBuiltTree(t), "source")
}

func TestInstallPackages(t *testing.T) {
	skipUnlessTestInstall(t)
	t.Parallel()
	first, second := newGitRepo(t, "."), t.TempDir()
	const pack = "make package >&2; cd dist; sha256sum --quiet -c SHA256SUMS; cat SHA256SUMS"
	sums := runBash(t, first, pack)
	if again := runBash(t, second, `umask 077; export TZ=Asia/Tokyo; git clone -q "$1" .; `+pack, first); again != sums {
		t.Errorf("two clones give different packages:\n%s\n\n%s", sums, again)
	}
	t.Log(sums)
	runBash(t, first, `tar -xOf dist/*.tar.gz --wildcards '*/THIRD-PARTY-LICENSES.txt' | grep -c '^Mozilla Public License'`)
	runBash(t, second, "echo 99.0.0 >cmd/cartwheel/version.txt; make package")
	for method, tool := range map[string]string{"deb": "dpkg", "rpm": "rpm", "archive": "tar"} {
		t.Run(method, func(t *testing.T) {
			e2e.RequireTools(t, tool)
			list := map[string]string{"deb": "dpkg -c dist/*.deb", "rpm": "rpm -qlp dist/*.rpm", "archive": "tar -tf dist/*.tar.gz"}[method]
			runBash(t, first, list+" | grep share/doc/cartwheel/THIRD-PARTY-LICENSES.txt")
			work := newBuiltTree(t)
			runBash(t, work, `cp -R "$1/dist" dist; cp -R "$2/dist" next`, first, second)
			last := e2e.Session{{Commands: "cartwheel version\n", WantLines: []string{"cartwheel 99.0.0..."}}}
			if method == "deb" {
				last = append(last, e2e.Step{Commands: "dpkg --purge cartwheel; ls /var/lib/cartwheel/objects /etc/cartwheel/certs/node.key\n"})
			}
			checkServiceLifecycle(t, work, method, last...)
		})
	}
}
