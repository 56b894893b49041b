package clientpackages

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestPython runs the tests of the Python package, which include the examples of its README.
func TestPython(t *testing.T) {
	t.Parallel()
	e2e.RequirePython(t)
	clusters := lab.StartPackageClusters(t)

	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "python3", "-m", "unittest", "discover", "--verbose")
	cmd.Dir = filepath.Join(lab.Root, "clients/python/tests")
	cmd.Env = append(lab.ClientEnvironment(), clusters...)
	out, err := cmd.CombinedOutput()
	// After a skipped test, the last line has more than "OK".
	passed := regexp.MustCompile(`\nRan ([1-9]\d*) tests .*\n\nOK\n`).FindSubmatch(out)
	if err != nil || passed == nil {
		reportFailedCases(t, out, `(?ms)^((?:FAIL|ERROR): [^\n]*).*?^Traceback.*?^(\S.*?)\n\n`)
		t.Fatalf("not all tests have passed (error: %v):\n%s", err, out)
	}
	t.Attr("tests", string(passed[1]))
}
