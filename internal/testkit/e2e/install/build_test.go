package install

import (
	"debug/buildinfo"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// skipUnlessTestInstall skips a test that compiles for minutes, unless "make test-install" runs it.
func skipUnlessTestInstall(t *testing.T) {
	t.Helper()
	if os.Getenv("CARTWHEEL_E2E_PACKAGES") == "" {
		t.Skip("this test takes minutes to compile its programs: make test-install runs it")
	}
}

// TestInstallFromClone builds and installs a clone, deletes the clone, and runs a cluster with the installed binary.
func TestInstallFromClone(t *testing.T) {
	skipUnlessTestInstall(t)
	t.Parallel()
	origin := newGitRepo(t, ".")
	for name, prepare := range map[string]string{
		"module cache":    "",
		"vendor, offline": `go mod vendor; export GOPROXY=off GOMODCACHE="$PWD/../empty"`,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			runBash(t, dir, `unset GOFLAGS; git clone -q "file://$1" clone; cd clone
				`+prepare+`
				make build; make install PREFIX="$2/prefix"
				git status --porcelain -- . ':!vendor' | { ! grep . >&2; }
				cd ..; rm -rf clone`, origin, dir)
			binary := filepath.Join(dir, "prefix/bin/cartwheel")
			runBash(t, dir, `! grep -aoF -e "$2" -e "$(go env GOCACHE)" -e "$(go env GOMODCACHE)" "$1" >&2`, binary, dir)
			runBash(t, dir, `"$1" version --json | grep '"badger_patches": true'`, binary)
			expectLicenses(t, binary, runBash(t, dir, "cat prefix/share/doc/cartwheel/THIRD-PARTY-LICENSES.txt"))

			nodes := lab.WithBinary(binary).StartCluster(t, 3)
			value := runBash(t, dir, `"$1" put carts anna milk --w 3 --endpoint "$2" >&2; "$1" get carts anna --r 3 --endpoint "$3"`,
				binary, nodes[0].HTTP, nodes[2].HTTP)
			if value != "milk" || nodes[0].Metric(t, "cartwheel_storage_unpatched") != 0 {
				t.Errorf("the cluster returned %q, or reports that it lacks the Badger patches", value)
			}
		})
	}
}

// expectLicenses checks that the text has a licence for each module that the binary records.
func expectLicenses(t *testing.T, binary, text string) {
	t.Helper()
	info, err := buildinfo.ReadFile(binary)
	if err != nil || len(info.Deps) == 0 {
		t.Fatalf("the binary records no modules: %v", err)
	}
	for _, module := range info.Deps {
		if !strings.Contains(text, "== "+module.Path+" "+module.Version+": /") {
			t.Errorf("the licence of %s %s is missing", module.Path, module.Version)
		}
	}
}

func TestInstallPlainBuildRunsAndWarns(t *testing.T) {
	skipUnlessTestInstall(t)
	t.Parallel()
	const warning = "without the Badger patches"
	binary := filepath.Join(t.TempDir(), "cartwheel")
	runBash(t, lab.Root, `GOFLAGS= CGO_ENABLED=0 go build `+e2e.BuildFlags+` -buildvcs=false -o "$1" ./cmd/cartwheel`, binary)
	n := lab.WithBinary(binary).StartCluster(t, 1)[0]
	for _, command := range []string{"version", `status --endpoint "$2"`, `doctor --endpoint "$2" || true`} {
		if out := runBash(t, "", `"$1" `+command, binary, n.HTTP); !strings.Contains(out, warning) {
			t.Errorf("%s does not warn:\n%s", command, out)
		}
	}
	if !strings.Contains(n.Stderr.String(), warning) || n.Metric(t, "cartwheel_storage_unpatched") != 1 {
		t.Errorf("the metrics or the log do not warn:\n%s", n.Stderr.String())
	}
}

func TestPackagingWarnsAboutVulnerableGo(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{
		"go1.27.2":            "build with Go 1.27.3",
		"go1.27.1 X:nodwarf5": "build with Go 1.27.3",
		"go1.27rc1":           "build with Go 1.27.3",
		"devel 0a1b2c":        "is not a release of Go",
		"go1.27.10":           "",
		"go1.28.0":            "",
	} {
		got := runBash(t, lab.Root, `packaging/check-go.sh "$1" 2>&1`, version)
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("the output for %s is %q, want %q", version, got, want)
		}
	}
}
