package repocheck

import (
	"bytes"
	"fmt"
	"path"
	"regexp"
	"strings"
)

var (
	linkPattern    = regexp.MustCompile(`\]\(([^()\s#]*)(?:#([^()\s]*))?\)`)
	headingPattern = regexp.MustCompile(`(?m)^#+ (.+)$`)
	punctuation    = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	docPathPattern = regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
)

// CheckLinks returns a message for each relative link in a Markdown file whose file or heading does not exist. It also reports
// missing pages in docs/ that other files name, because error messages refer users to those pages.
func CheckLinks(t *Tree) []string {
	var problems []string
	headings := map[string]map[string]bool{}
	for _, text := range t.Texts {
		if path.Ext(text.Path) == ".md" {
			headings[text.Path] = headingAnchors(text.Data)
		}
	}
	for _, text := range t.Texts {
		n := 0
		for line := range bytes.Lines(text.Data) {
			n++
			if path.Ext(text.Path) != ".md" {
				for _, name := range docPathPattern.FindAll(line, -1) {
					if headings[string(name)] == nil && !strings.HasSuffix(text.Path, "_test.go") {
						problems = append(problems, fmt.Sprintf("%s:%d: there is no %s", text.Path, n, name))
					}
				}
				continue
			}
			for _, found := range linkPattern.FindAllSubmatch(line, -1) {
				target, anchor := string(found[1]), string(found[2])
				if strings.Contains(target, ":") {
					continue // an absolute URL
				}
				file := text.Path
				if target != "" {
					file = path.Join(path.Dir(text.Path), target)
				}
				if !t.Paths[file] || anchor != "" && !headings[file][anchor] {
					problems = append(problems, fmt.Sprintf("%s:%d: the link %s is broken", text.Path, n, found[0][1:]))
				}
			}
		}
	}
	return problems
}

// headingAnchors returns the link anchors of the headings in a Markdown document.
func headingAnchors(markdown []byte) map[string]bool {
	names := map[string]bool{}
	for _, found := range headingPattern.FindAllSubmatch(markdown, -1) {
		name := punctuation.ReplaceAllString(strings.ToLower(string(found[1])), "")
		names[strings.ReplaceAll(name, " ", "-")] = true
	}
	return names
}
