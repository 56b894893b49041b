package repocheck

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// figuresScript measures the published figures, with one function for each name.
const figuresScript = ".ci/figures"

var (
	definedFigurePattern = regexp.MustCompile(`(?m)^figure_(\w+)\(\)`)
	citedFigurePattern   = regexp.MustCompile(`make figures ONLY=([\w-]+)`)
)

// CheckFigures returns a message for each measurement that a Markdown file cites and "make figures"
// lacks, and for each measurement that no Markdown file cites.
func CheckFigures(t *Tree) []string {
	defined := map[string]bool{}
	citedBy := map[string]string{}

	for _, text := range t.Texts {
		switch {
		case text.Path == figuresScript:
			for _, match := range definedFigurePattern.FindAllSubmatch(text.Data, -1) {
				defined[strings.ReplaceAll(string(match[1]), "_", "-")] = true
			}
		case path.Ext(text.Path) == ".md":
			for _, match := range citedFigurePattern.FindAllSubmatch(text.Data, -1) {
				citedBy[string(match[1])] = text.Path
			}
		}
	}

	var problems []string
	for _, name := range slices.Sorted(maps.Keys(citedBy)) {
		if !defined[name] {
			problems = append(problems, fmt.Sprintf("%s: there is no figure %s", citedBy[name], name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(defined)) {
		if citedBy[name] == "" {
			problems = append(problems, fmt.Sprintf("%s: no document cites the figure %s", figuresScript, name))
		}
	}
	return problems
}
