package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// RestartWithBinary stops the node gracefully, and starts it again with the binary of the given lab.
func (n *Node) RestartWithBinary(tb testing.TB, l *Lab, flags ...string) {
	tb.Helper()
	if code := n.Stop(tb, syscall.SIGTERM); code != 0 {
		tb.Fatalf("%s exited with code %d", n.Name, code)
	}
	n.Lab = l
	n.Start(tb, flags...)
}

// AwaitCommandOutput repeats a command against the node until the command succeeds and prints the
// text.
func (l *Lab) AwaitCommandOutput(tb testing.TB, n *Node, text string, args ...string) {
	tb.Helper()
	Eventually(tb, ShortTimeout, fmt.Sprintf("%v at %s", args, n.Name), func() error {
		cmd := exec.CommandContext(tb.Context(), l.Binary, append(args, "--endpoint", "http://"+n.HTTP)...)
		cmd.Env = l.Environment()
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), text) {
			return errors.Join(err, fmt.Errorf("want %q in:\n%s", text, out))
		}
		return nil
	})
}
