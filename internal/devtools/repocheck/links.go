package repocheck

import (
	"bytes"
	"fmt"
	"path"
	"regexp"
	"strings"
)

var (
	link     = regexp.MustCompile(`\]\(([^()\s#]*)(?:#([^()\s]*))?\)`)
	heading  = regexp.MustCompile(`(?m)^#+ (.+)$`)
	marks    = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	document = regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
)

// CheckLinks returns one line for each link of a document that leads nowhere in this repository, and for each
// document that source code names and that does not exist: its readers are users with a problem.
func CheckLinks(t *Tree) []string {
	var problems []string
	headings := map[string]map[string]bool{}
	for _, text := range t.Texts {
		if path.Ext(text.Path) == ".md" {
			headings[text.Path] = anchors(text.Data)
		}
	}
	for _, text := range t.Texts {
		n := 0
		for line := range bytes.Lines(text.Data) {
			n++
			if path.Ext(text.Path) != ".md" {
				for _, name := range document.FindAll(line, -1) {
					if headings[string(name)] == nil && !strings.HasSuffix(text.Path, "_test.go") {
						problems = append(problems, fmt.Sprintf("%s:%d: there is no %s", text.Path, n, name))
					}
				}
				continue
			}
			for _, found := range link.FindAllSubmatch(line, -1) {
				target, anchor := string(found[1]), string(found[2])
				if strings.Contains(target, ":") {
					continue // another host's
				}
				file := text.Path
				if target != "" {
					file = path.Join(path.Dir(text.Path), target)
				}
				if !t.Paths[file] || anchor != "" && !headings[file][anchor] {
					problems = append(problems, fmt.Sprintf("%s:%d: the link %s leads nowhere", text.Path, n, found[0][1:]))
				}
			}
		}
	}
	return problems
}

// anchors returns the names under which the headings of a document are linked to.
func anchors(markdown []byte) map[string]bool {
	names := map[string]bool{}
	for _, found := range heading.FindAllSubmatch(markdown, -1) {
		name := marks.ReplaceAllString(strings.ToLower(string(found[1])), "")
		names[strings.ReplaceAll(name, " ", "-")] = true
	}
	return names
}
