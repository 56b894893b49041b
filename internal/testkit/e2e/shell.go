package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// scopedPkill is shell code that redefines pkill, so that a document's commands can signal only the
// nodes of the session's cluster.
const scopedPkill = `pkill() {
	local signal=$1 pid found=1
	shift
	for pid in $(pgrep "$@"); do
		case " $SESSION_PIDS " in *" $pid "*) kill "$signal" "$pid" && found=0 ;; esac
	done
	return $found
}
`

// RequireTools skips the test if one of the programs is not installed.
func RequireTools(tb testing.TB, tools ...string) {
	tb.Helper()
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			tb.Skipf("this test needs the program %s", tool)
		}
		if tool == "curl" && exec.CommandContext(tb.Context(), tool, "--json", "1", "--version").Run() != nil {
			tb.Skip("this test needs the program curl in version 7.82 or later, which has --json")
		}
	}
}

// RunSession runs the shell commands of s against a new dev cluster, and returns the differences
// from their expected output.
func (l *Lab) RunSession(tb testing.TB, s Session) []string {
	tb.Helper()
	RequireTools(tb, "bash", "curl", "pgrep")
	d := l.StartDev(tb)
	d.AwaitReady(tb)
	return l.SessionRunner(tb, d)(s)
}

// SessionRunner returns a function that runs a session against a ready
// cluster and returns the differences from the expected output. The sessions share a working
// directory that contains only the binary and the examples.
func (l *Lab) SessionRunner(tb testing.TB, d *Dev) func(Session) []string {
	tb.Helper()
	dir := tb.TempDir()
	for name, target := range map[string]string{"bin": filepath.Dir(l.Binary), "examples": filepath.Join(l.Root, "examples")} {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			tb.Fatal(err)
		}
	}
	return func(s Session) []string {
		tb.Helper()
		return d.RunSession(tb, s, dir, "http://"+d.HTTPAddr(0))
	}
}

// RunSession runs the shell commands of s against this cluster, in the directory dir and with
// CARTWHEEL_ENDPOINT set to endpoints. It returns the differences from their expected output.
func (d *Dev) RunSession(tb testing.TB, s Session, dir, endpoints string) []string {
	tb.Helper()
	return d.RunSessionWithPrelude(tb, scopedPkill, s, dir, endpoints)
}

// RunSessionWithPrelude is like RunSession, but first runs the shell code in prelude. That code
// replaces scopedPkill, so if the session kills processes, the prelude must restrict the signals to
// this cluster's nodes.
func (d *Dev) RunSessionWithPrelude(tb testing.TB, prelude string, s Session, dir, endpoints string) []string {
	tb.Helper()
	return d.lab.RunScript(tb, prelude, s.WithBasePort(d.Port), dir, "CARTWHEEL_ENDPOINT="+endpoints,
		"CARTWHEEL_CHAOS=http://"+Addr(d.Port+ChaosOffset), "SESSION_PIDS="+strings.Join(d.PIDs(), " "))
}

// RunScript runs the shell code in prelude and then the commands of s with bash, in the directory
// dir, with the binary in the PATH and with the additional environment variables. It does not start
// a cluster. It returns the differences from the expected output.
func (l *Lab) RunScript(tb testing.TB, prelude string, s Session, dir string, env ...string) []string {
	tb.Helper()
	script := filepath.Join(tb.TempDir(), "session.sh")
	WriteFile(tb, script, s.Script(prelude))
	ctx, cancel := context.WithTimeout(tb.Context(), LongTimeout)
	defer cancel()
	bash := exec.CommandContext(ctx, "bash", "-e", script)
	bash.Dir = dir
	bash.WaitDelay = OutputWaitDelay
	bash.Env = append(append(l.Environment(), "PATH="+filepath.Dir(l.Binary)+":"+os.Getenv("PATH")), env...)
	out, err := bash.CombinedOutput()
	if ctx.Err() != nil {
		tb.Fatalf("the session took longer than %v:\n%s", LongTimeout, out)
	}
	problems := s.Check(string(out))
	if err != nil && len(problems) == 0 {
		problems = append(problems, err.Error())
	}
	return problems
}
