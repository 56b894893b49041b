package securitycmd_test

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

// An operator's script renews the files as an ordinary user, and then gives them to the node's user again.
func TestFilesOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("this test needs root to act as other users")
	}
	run := func(command string, code int, message string) {
		t.Helper()
		if got := clitest.Run(t, "", strings.Fields(command)...); got.Code != code || !strings.Contains(got.Stderr, message) {
			t.Errorf("%s: got %+v, want the exit code %d and %q", command, got, code, message)
		}
	}
	become := func(user int) {
		if err := syscall.Seteuid(user); err != nil {
			t.Fatal(err)
		}
	}

	t.Chdir(t.TempDir())
	run("certs init a=127.0.0.1", 0, "")
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", "chown -R 800 .; chgrp 700 a/*; chmod 640 a/*").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	become(800)
	defer become(0)
	run("certs node a --renew --new-key", 7, "(800:700) of a/node.key")
	run("certs authority new", 7, "(800:700) of a/ca.crt")
	run("token add shop --role read --tokens a/tokens.yaml", 1, "(800:700) of a/tokens.yaml")

	for file, want := range map[string]os.FileMode{"a/node.key": 0o600, "a/node.crt": 0o644, "a/tokens.yaml": 0o640} {
		if info, err := os.Stat(file); err != nil || info.Mode() != want {
			t.Errorf("%s: got %v and the error %v, want the mode %v", file, info, err, want)
		}
	}
}
