package clients

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestPython runs the tests of the Python package, which include the examples of its README.
func TestPython(t *testing.T) {
	t.Parallel()
	requirePython(t)
	secure := lab.StartDev(t, "--secure", "--nodes", "1", "--partitions", "16")
	c := startCluster(t)
	e2e.Eventually(t, e2e.ShortTimeout, "the secure node is ready", func() error { return secure.Stdout.CheckContains("\nready") })
	files := regexp.MustCompile(`ca=(.+) admin=(.+)`).FindStringSubmatch(secure.Stdout.String())
	if files == nil {
		t.Fatalf("dev has not named its CA and its token:\n%s", secure.Stdout.String())
	}

	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "python3", "-m", "unittest", "discover", "--verbose")
	cmd.Dir = filepath.Join(lab.Root, "clients/python/tests")
	cmd.Env = append(clientEnvironment(), "TEST_ENDPOINTS="+strings.Join(c.urls, ","),
		"TEST_SECURE_ENDPOINT=https://"+secure.HTTPAddr(0), "TEST_CA_FILE="+files[1], "TEST_TOKEN_FILE="+files[2])
	out, err := cmd.CombinedOutput()
	// After a skipped test, the last line has more than "OK".
	passed := regexp.MustCompile(`\nRan ([1-9]\d*) tests .*\n\nOK\n`).FindSubmatch(out)
	if err != nil || passed == nil {
		reportFailedCases(t, out, `(?ms)^((?:FAIL|ERROR): [^\n]*).*?^Traceback.*?^(\S.*?)\n\n`)
		t.Fatalf("not all tests have passed (error: %v):\n%s", err, out)
	}
	t.Attr("tests", string(passed[1]))
}

func requirePython(t *testing.T) {
	t.Helper()
	e2e.RequireTools(t, "python3")
	if err := exec.Command("python3", "-c", "import sys; sys.exit(sys.version_info < (3, 10))").Run(); err != nil {
		t.Skipf("python3 is not a working Python 3.10 or later: %v", err)
	}
}
