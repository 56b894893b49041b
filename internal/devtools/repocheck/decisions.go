package repocheck

import (
	"fmt"
	"regexp"
	"strings"
)

var decisionRecord = regexp.MustCompile(`^docs/decisions/((\d{4})-.*\.md)$`)

// CheckDecisionIndex reports each decision record that the index does not list with its current title.
// [CheckLinks] reports the rows whose record no longer exists.
func CheckDecisionIndex(t *Tree) []string {
	const indexPath = "docs/decisions/README.md"

	var index []byte
	for _, text := range t.Texts {
		if text.Path == indexPath {
			index = text.Data
		}
	}

	var problems []string
	for _, text := range t.Texts {
		match := decisionRecord.FindStringSubmatch(text.Path)
		if match == nil {
			continue
		}

		file := match[1]
		number := match[2]
		heading, _, _ := strings.Cut(string(text.Data), "\n")
		title := strings.TrimPrefix(heading, "# "+number+": ")

		row := fmt.Sprintf("| [%s](%s) | %s |", number, file, title)
		if !strings.Contains(string(index), row) {
			problems = append(problems, fmt.Sprintf("%s: add or correct the row %s", indexPath, row))
		}
	}
	return problems
}
