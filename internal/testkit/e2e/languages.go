package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// Each interpreter is asked only once, because the scenarios of the clients need it hundreds of times.
var (
	findPython = sync.OnceValues(func() ([]byte, error) {
		return exec.Command("python3", "-c", "import sys; print(sys.executable); sys.exit(sys.version_info < (3, 10))").Output()
	})
	nodeVersion = sync.OnceValues(func() ([]byte, error) { return exec.Command("node", "--version").Output() })
)

// RequirePython skips the test unless a version of Python is installed that the client supports. It returns the path of
// the interpreter itself, which starts faster than the wrapper of a version manager.
func RequirePython(t *testing.T) string {
	t.Helper()
	RequireTools(t, "python3")
	path, err := findPython()
	if err != nil {
		t.Skipf("python3 is not a working Python 3.10 or later: %v", err)
	}
	return strings.TrimSpace(string(path))
}

// RequireNodeJS skips the test unless a version of Node.js is installed that the client supports.
func RequireNodeJS(t *testing.T) {
	t.Helper()
	RequireTools(t, "node")
	version, err := nodeVersion()
	if err != nil {
		t.Fatal(err)
	}

	var major int
	if _, err := fmt.Sscanf(string(version), "v%d", &major); err != nil {
		t.Fatal(err)
	}
	if major < 26 {
		t.Skipf("the JavaScript client needs Node.js 26 or later, but version %d is installed", major)
	}
}

// ClientEnvironment lets Python import the client from the repository, without writing files there.
func (l *Lab) ClientEnvironment() []string {
	source := filepath.Join(l.Root, "clients/python/src")
	bytecode := filepath.Join(l.dir, "bytecode")
	return append(l.Environment(), "PYTHONPATH="+source, "PYTHONPYCACHEPREFIX="+bytecode, "PYTHONDONTWRITEBYTECODE=")
}

// UserProxies returns the variables that give a command the user's proxy settings back, so that it can download packages.
func UserProxies() []string {
	return []string{"NO_PROXY=" + os.Getenv("NO_PROXY"), "no_proxy=" + os.Getenv("no_proxy")}
}

// RequireInstalling skips a test that downloads and installs programs, unless the user has allowed that.
func RequireInstalling(t *testing.T) {
	t.Helper()
	if os.Getenv("CARTWHEEL_TEST_INSTALL") == "" {
		t.Skip("this test installs programs into the user's cache directory; CARTWHEEL_TEST_INSTALL=1 allows that")
	}
}

// InstallFrameworks runs .ci/frameworks of the source tree at root for "python" or "js", and returns the directory of the
// frameworks. It skips the test if they may not or cannot be installed.
func (l *Lab) InstallFrameworks(t *testing.T, root, language string) string {
	t.Helper()
	RequireInstalling(t)
	RequireTools(t, map[string][]string{"python": {"bash", "micromamba"}, "js": {"bash", "node", "npm"}}[language]...)

	// Test packages run at the same time, and one would delete the unfinished installation of another.
	const script = ".ci/frameworks"
	lock, err := os.Open(filepath.Join(l.Root, script))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatalf("lock %s: %v", script, err)
	}

	installer, code := l.WithBinary(filepath.Join(root, script)).Run(t, LongTimeout, Command{Args: []string{language}, Env: UserProxies()})
	if code != 0 {
		t.Skipf("this test needs the frameworks of %s: %s", script, installer.Stderr.String())
	}
	return strings.TrimSpace(installer.Stdout.String())
}
