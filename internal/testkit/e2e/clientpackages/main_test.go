// Package clientpackages runs the Python and JavaScript packages' own tests against real clusters, and the examples of the guides
// in all three languages.
package clientpackages

import (
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }

// reportFailedCases gives each failure in the output of another language's test runner its own message, because the summary of a
// test run shows only the start of each message. The groups of the pattern match the name of a case and its error.
func reportFailedCases(t *testing.T, output []byte, pattern string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(output), -1) {
		t.Errorf("%s\n%s", match[1], strings.Join(strings.Fields(match[2]), " "))
	}
}
