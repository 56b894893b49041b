package e2e

import (
	"strings"
	"testing"
)

// TestScrubDocument runs what docs/operations.md shows of the scrub.
func TestScrubDocument(t *testing.T) {
	t.Parallel()
	const heading = "\n### Scrub\n"
	before, section, _ := strings.Cut(readFile(t, operationsDocument), heading)
	section, _, _ = strings.Cut(section, "\n##")
	s, err := ParseConsole(strings.Repeat("\n", strings.Count(before+heading, "\n")) + section)
	if err != nil || len(s) == 0 {
		t.Fatalf("%s has no section %q with commands: %v", operationsDocument, strings.TrimSpace(heading), err)
	}
	needTools(t, "bash")
	d := startDev(t)
	d.awaitReady(t)
	for _, problem := range d.runSession(t, s, t.TempDir(), "http://"+d.http(0)) {
		t.Errorf("%s, %s", operationsDocument, problem)
	}
}
