package clients

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// requireNodeJS skips the test unless a version of Node.js is installed that the client supports.
func requireNodeJS(t *testing.T) {
	t.Helper()
	e2e.RequireTools(t, "node")
	version, err := exec.CommandContext(t.Context(), "node", "--version").Output()
	must(t, err)
	var major int
	_, err = fmt.Sscanf(string(version), "v%d", &major)
	must(t, err)
	if major < 20 {
		t.Skipf("the JavaScript client needs Node.js 20 or later, but version %d is installed", major)
	}
}

// TestJavaScriptPackage runs the package's own tests, which include the examples of its README.
func TestJavaScriptPackage(t *testing.T) {
	requireNodeJS(t)
	secureDir := t.TempDir()
	secure := lab.StartDev(t, "--nodes", "1", "--partitions", "16", "--secure", "--data", secureDir)
	plain := startCluster(t)
	e2e.Eventually(t, e2e.ShortTimeout, "the secure node is ready", func() error { return secure.Stdout.CheckContains("ready:") })
	files, err := filepath.Glob(filepath.Join(lab.Root, "clients/js/test/*.test.js"))
	must(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", append([]string{"--test", "--test-reporter=tap"}, files...)...)
	cmd.WaitDelay = e2e.OutputWaitDelay
	cmd.Env = append(lab.Environment(),
		"CARTWHEEL_TEST_ENDPOINTS="+strings.Join(plain.urls, ","),
		"CARTWHEEL_TEST_SECURE_ENDPOINT=https://"+secure.HTTPAddr(0),
		"CARTWHEEL_TEST_CERTS="+filepath.Join(secureDir, "certs"))
	output, err := cmd.CombinedOutput()
	if err != nil {
		reportFailedCases(t, output, `(?ms)^ *(not ok [^\n]*).*?^ *error: (.*?)^ *(?:stack:|\.\.\.$)`)
		t.Fatalf("node --test: %v\n%s", err, output)
	}
	if len(files) == 0 || strings.Contains(string(output), "# SKIP") {
		t.Fatalf("some tests have not run:\n%s", output)
	}
}
