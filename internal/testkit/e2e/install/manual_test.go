package install

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var (
	// relativeLink matches the path of a Markdown link. The repository's link check covers anchors.
	relativeLink      = regexp.MustCompile(`\]\(([^()\s#:]+)(?:#[^()\s]*)?\)`)
	unitDocumentation = regexp.MustCompile(`(?m)^Documentation=file:(.+)$`)
)

// TestInstalledManual checks that the installed manual has no dead links, no stale pages and no private files.
func TestInstalledManual(t *testing.T) {
	t.Parallel()
	tree, root := newBuiltTree(t), t.TempDir()
	manual := filepath.Join(root, "usr/local/share/doc/cartwheel")
	runBash(t, tree, `mkdir -p deploy/secrets "$2/docs"
		touch deploy/secrets/unwanted.key examples/packages/unwanted.ndjson "$2/docs/unwanted.md"
		make install DESTDIR="$1" PREFIX=/usr/local`, root, manual)
	if unwanted := runBash(t, manual, "find . -name 'unwanted.*'"); unwanted != "" {
		t.Errorf("the installed manual contains stale or private files:\n%s", unwanted)
	}
	runBash(t, tree, `diff -r docs "$1/docs" >&2`, manual)

	links := 0
	for page := range strings.SplitSeq(runBash(t, manual, "find . -name '*.md'"), "\n") {
		for _, target := range e2e.Submatches(relativeLink, runBash(t, manual, `cat "$1"`, page)) {
			links++
			if _, err := os.Stat(filepath.Join(manual, filepath.Dir(page), target)); err != nil {
				t.Errorf("%s links to %s, which is not installed; add it to MANUAL in deploy/install.mk or remove the link", page, target)
			}
		}
	}
	if links == 0 {
		t.Error("found no links in the installed manual")
	}

	pages := e2e.Submatches(unitDocumentation, runBash(t, root, "cat usr/local/lib/systemd/system/cartwheel.service"))
	if len(pages) != 1 {
		t.Fatalf("the systemd unit refers to the pages %q, want one", pages)
	}
	if _, err := os.Stat(filepath.Join(root, pages[0])); err != nil {
		t.Errorf("the systemd unit refers to a page that is not installed: %v", err)
	}
}
