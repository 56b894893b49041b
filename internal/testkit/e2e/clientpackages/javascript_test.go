package clientpackages

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestJavaScriptPackage runs the package's own tests, which include the examples of its README.
func TestJavaScriptPackage(t *testing.T) {
	e2e.RequireNodeJS(t)
	clusters := lab.StartPackageClusters(t)
	files, err := filepath.Glob(filepath.Join(lab.Root, "clients/js/test/*.test.js"))
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", append([]string{"--test", "--test-reporter=tap"}, files...)...)
	cmd.WaitDelay = e2e.OutputWaitDelay
	cmd.Env = append(lab.Environment(), clusters...)
	output, err := cmd.CombinedOutput()
	if err != nil {
		reportFailedCases(t, output, `(?ms)^ *(not ok [^\n]*).*?^ *error: (.*?)^ *(?:stack:|\.\.\.$)`)
		t.Fatalf("node --test: %v\n%s", err, output)
	}
	if len(files) == 0 || strings.Contains(string(output), "# SKIP") {
		t.Fatalf("some tests have not run:\n%s", output)
	}
}
