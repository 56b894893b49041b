//go:build browser

package install

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

func TestSite(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("mdbook"); err != nil {
		e2e.RequireInstalling(t)
		e2e.RequireTools(t, "micromamba")
	}
	tree := newBuiltTree(t)
	runBash(t, tree, `make docs`)
	site := filepath.Join(tree, "dist/site")

	t.Run("links", func(t *testing.T) {
		pages, err := fs.Glob(os.DirFS(tree), "docs/*/*.md")
		if err != nil || len(pages) == 0 {
			t.Fatalf("found no pages: %v", err)
		}
		pages = append(pages, "README.md", "docs/README.md", ".ci/RELEASES.md",
			"internal/devtools/mutate/README.md", "internal/testkit/README.md", "internal/testkit/sim/README.md")
		for _, page := range pages {
			expectWorkingLinks(t, os.DirFS(site), strings.TrimSuffix(page, ".md")+".html")
		}
	})
	t.Run("code blocks are not clipped", func(t *testing.T) {
		b := browser.Open(t)
		b.SetViewport(1280, 800, "light")
		for _, page := range []string{"index.html", "docs/start/tutorial.html"} {
			b.Navigate("file://"+site+"/"+page, "pre > code.hljs")
			const countClipped = `[...document.querySelectorAll('pre > code')].filter(e => e.scrollWidth > e.clientWidth).length`
			if n := browser.Eval[int](b, countClipped); n > 0 {
				t.Errorf("%d code blocks of %s need horizontal scrolling", n, page)
			}
		}
	})
	t.Run("search works offline", func(t *testing.T) {
		b := browser.Open(t)
		b.Navigate("file://"+site+"/index.html?search=tombstone", "main")
		b.WaitUntil("the search has a result", `!!document.querySelector('a[href*="disks.html?highlight"]')`, e2e.ShortTimeout)
		_, requests := b.DrainEvents()
		for _, request := range requests {
			if !strings.Contains(request, "file://") && !strings.Contains(request, "data:") {
				t.Errorf("the site needs the network for %s", request)
			}
		}
	})
}

var siteLink = regexp.MustCompile(`(?:href|src)="([^":#]+)(?:#([^"]*))?"`)

func expectWorkingLinks(t *testing.T, site fs.FS, page string) {
	t.Helper()
	html, err := fs.ReadFile(site, page)
	if err != nil {
		t.Errorf("add the page to docs/README.md: %v", err)
	}
	for _, link := range siteLink.FindAllStringSubmatch(string(html), -1) {
		target, err := fs.ReadFile(site, path.Join(path.Dir(page), link[1]))
		if anchor := link[2]; err != nil || anchor != "" && !strings.Contains(string(target), `id="`+anchor+`"`) {
			t.Errorf("%s has the broken link %s", page, link[0])
		}
	}
}
