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
	containersPage = "docs/operate/kubernetes.md"
)

// installCommands returns what the manual's table says of one way to install.
func installCommands(t *testing.T, way string) (install, remove string) {
	t.Helper()
	section, _ := shownUnder(t, installPage, "Install, upgrade or remove")
	row := regexp.MustCompile(`(?m)^\| ` + way + ".*? \\| `(.*)` \\| (.*) \\|$").FindStringSubmatch(section)
	if row == nil {
		t.Fatalf("%s does not say how to install from %s", installPage, way)
	}
	if other, ok := strings.CutPrefix(row[2], "same as "); ok {
		_, row[2] = installCommands(t, other)
	}
	return row[1], strings.Trim(row[2], "`")
}

// liveAsService installs, starts, reloads, upgrades and removes a node under systemd, by the manual's commands.
func liveAsService(t *testing.T, work, way string, last ...e2e.Step) {
	t.Helper()
	install, remove := installCommands(t, way)
	_, byHand := shownUnder(t, installPage, "Install, upgrade or remove")
	if way == "deb" || way == "rpm" {
		byHand = nil
	}
	section, start := shownUnder(t, deployPage, "Start the systemd service")
	_, settings, _ := strings.Cut(section, "```yaml\n")
	settings, _, _ = strings.Cut(settings, "```")
	s := slices.Concat(e2e.Session{{Commands: install + "\n"}}, byHand, e2e.Session{
		{Commands: "systemctl is-active cartwheel || true\n", WantLines: []string{"inactive"}},
		{Commands: "systemctl start cartwheel || systemctl show cartwheel\n", WantTexts: []string{"ExecMainStatus=2", "SubState=failed"}},
		// Only the empty settings are filled in, so the others are the packaged ones.
		{Commands: `while read -r key value; do sed -i "s|^$key$|& $value|" /etc/cartwheel/cartwheel.yaml; done <<<'` + settings + "'\n" +
			"cat /etc/cartwheel/cartwheel.yaml\n", WantLines: strings.Split(strings.TrimSpace(settings), "\n")},
	}, start, e2e.Session{{Commands: lab.ReadFile(t, "internal/testkit/e2e/testdata/install/service.sh")}}, last)
	prelude := fmt.Sprintf("upgrade() { %s; }\nremove() { %s; }\n", strings.Replace(install, "dist/", "next/", 1), remove)
	output := runOnMachine(t, work, prelude, s)
	t.Attr("systemd", regexp.MustCompile(`exposure level.*: [\d.]+`).FindString(output))
}

func TestInstallService(t *testing.T) {
	t.Parallel()
	liveAsService(t, builtTree(t), "source")
}

func TestInstallPackages(t *testing.T) {
	onlyInTestInstall(t)
	t.Parallel()
	first, second := committedTree(t, "."), t.TempDir()
	const pack = "make package >&2; cd dist; sha256sum --quiet -c SHA256SUMS; cat SHA256SUMS"
	sums := bashIn(t, first, pack)
	if again := bashIn(t, second, `umask 077; export TZ=Asia/Tokyo; git clone -q "$1" .; `+pack, first); again != sums {
		t.Errorf("two clones give different packages:\n%s\n\n%s", sums, again)
	}
	t.Log(sums)
	bashIn(t, first, `tar -xOf dist/*.tar.gz --wildcards '*/THIRD-PARTY-LICENSES.txt' | grep -c '^Mozilla Public License'`)
	bashIn(t, second, "echo 99.0.0 >cmd/cartwheel/version.txt; make package")
	for way, tool := range map[string]string{"deb": "dpkg", "rpm": "rpm", "archive": "tar"} {
		t.Run(way, func(t *testing.T) {
			e2e.RequireTools(t, tool)
			list := map[string]string{"deb": "dpkg -c dist/*.deb", "rpm": "rpm -qlp dist/*.rpm", "archive": "tar -tf dist/*.tar.gz"}[way]
			bashIn(t, first, list+" | grep share/doc/cartwheel/THIRD-PARTY-LICENSES.txt")
			work := builtTree(t)
			bashIn(t, work, `cp -R "$1/dist" dist; cp -R "$2/dist" next`, first, second)
			last := e2e.Session{{Commands: "cartwheel version\n", WantLines: []string{"cartwheel 99.0.0..."}}}
			if way == "deb" {
				last = append(last, e2e.Step{Commands: "dpkg --purge cartwheel; ls /var/lib/cartwheel/objects /etc/cartwheel/certs/node.key\n"})
			}
			liveAsService(t, work, way, last...)
		})
	}
}
