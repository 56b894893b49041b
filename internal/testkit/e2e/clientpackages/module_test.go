package clientpackages

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// docs/develop/clients.md explains how to use this package from another module. Its commands must
// work without a module proxy, which requires that neither the client nor its tests import the
// server.
func TestFromAnotherModule(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		t.Skipf("there is no Go command: %v", err)
	}
	root := lab.Root
	page, err := os.ReadFile(filepath.Join(root, "docs", "develop", "clients.md"))
	if err != nil {
		t.Fatal(err)
	}
	withClone, _, _ := strings.Cut(string(page), "### From a git URL")
	commands := regexp.MustCompile(`(?m)^ *\$ (go (?:mod|build)\b[^#\n]*)`).FindAllStringSubmatch(withClone, -1)
	if len(commands) != 4 {
		t.Fatalf("the page has the commands %q", commands)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(root, "examples", "counter"))); err != nil {
		t.Fatal(err)
	}
	for _, c := range commands {
		words := strings.Fields(strings.ReplaceAll(c[1], "PATH-OF-THIS-CLONE", root))
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Dir = dir
		// With the flags of the other builds, the standard library comes from the build cache.
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath -tags=nethttpomithttp2 -gcflags=all=-dwarf=false -ldflags=-w",
			"GOWORK=off", "GOPROXY=off", "GOMODCACHE="+filepath.Join(dir, "none"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", c[1], err, out)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "shop")); err != nil {
		t.Error(err)
	}
}
