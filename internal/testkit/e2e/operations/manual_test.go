package operations

import (
	"errors"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// runSection runs the commands that a page of the manual shows under a heading, and compares their
// output with the page.
func runSection(t *testing.T, d *e2e.Dev, page, heading, prelude string) {
	t.Helper()
	runSteps(t, d, page, prelude, manualSteps(t, page, heading))
}

func runSteps(t *testing.T, d *e2e.Dev, page, prelude string, s e2e.Session) {
	t.Helper()
	for _, problem := range d.RunSessionWithPrelude(t, prelude, s, t.TempDir(), "http://"+d.HTTPAddr(0)) {
		t.Errorf("%s, %s", page, problem)
	}
}

// runSectionRetryingLast is like runSection, for a section whose last command queries all members
// and changes nothing. That command is repeated until its output matches, because it omits a member
// that responds slowly.
func runSectionRetryingLast(t *testing.T, d *e2e.Dev, page, heading string) {
	t.Helper()
	s, dir := manualSteps(t, page, heading), t.TempDir()
	last := len(s) - 1
	runSteps(t, d, page, "", s[:last])
	e2e.Eventually(t, e2e.ShortTimeout, page, func() error {
		if problems := d.RunSessionWithPrelude(t, "", s[last:], dir, "http://"+d.HTTPAddr(0)); len(problems) > 0 {
			return errors.New(strings.Join(problems, "\n"))
		}
		return nil
	})
}

// manualSteps returns the commands that a page of the manual shows under a heading.
func manualSteps(t *testing.T, page, heading string) e2e.Session {
	t.Helper()
	e2e.RequireTools(t, "bash")
	s, err := e2e.ParseConsole(lab.ReadSection(t, page, heading))
	if err != nil || len(s) == 0 {
		t.Fatalf("%s has no commands under %q: %v", page, heading, err)
	}
	return s
}
