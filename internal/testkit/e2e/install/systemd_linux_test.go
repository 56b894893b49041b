package install

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// startBash starts a bash script with [e2e.Lab.Start], so that it is killed at the end of the test.
func startBash(t *testing.T, c e2e.Command, script string, args ...string) *e2e.Process {
	t.Helper()
	c.Args = append([]string{"-ec", script, "bash"}, args...)
	return lab.WithBinary("bash").Start(t, c)
}

// requireNamespaces skips the test unless it can create private mount, PID and network namespaces.
func requireNamespaces(t *testing.T) {
	t.Helper()
	e2e.RequireTools(t, "bash", "unshare")
	if out, err := exec.Command("unshare", "--mount", "--pid", "--net", "--fork", "--mount-proc", "true").CombinedOutput(); err != nil {
		t.Skipf("a private root needs root and namespaces: %v: %s", err, out)
	}
}

// newSystemdCgroup creates a cgroup below the test's cgroup for systemd to manage, and removes it
// at the end of the test.
func newSystemdCgroup(t *testing.T) string {
	t.Helper()
	own := runBash(t, "", `echo "$(findmnt -fnt cgroup2 -o TARGET || echo /no/cgroup2)$(sed -n 's/^0:://p' /proc/self/cgroup)"`)
	group, err := os.MkdirTemp(own, "cartwheel-e2e-")
	if err != nil {
		t.Skipf("systemd needs a control group: %v", err)
	}
	removeCgroupAtEnd(t, group)
	return group
}

// removeCgroupAtEnd removes a cgroup and its descendants at the end of the test.
func removeCgroupAtEnd(t *testing.T, group string) {
	t.Cleanup(func() {
		e2e.Eventually(t, e2e.ShortTimeout, "remove the control group", func() error {
			var dirs []string
			err := filepath.WalkDir(group, func(path string, entry fs.DirEntry, err error) error {
				if err == nil && entry.IsDir() {
					dirs = append(dirs, path)
				}
				return err
			})
			for _, dir := range slices.Backward(dirs) {
				err = errors.Join(err, os.Remove(dir))
			}
			return err
		})
	})
}

// runUnderSystemd boots systemd in private namespaces and runs a session there as root, in the
// directory work. It checks and returns the session's output.
func runUnderSystemd(t *testing.T, work, prelude string, s e2e.Session) string {
	t.Helper()
	requireNamespaces(t)
	e2e.RequireTools(t, "/lib/systemd/systemd", "systemd-analyze", "findmnt", "setpriv", "pivot_root", "ip", "curl")
	runBash(t, work, `printf %s "$1" >script; touch output journal`, s.Script("sudo() { \"$@\"; }\n"+prelude))
	// The timeout stops systemd if the test process is killed.
	p := startBash(t, e2e.Command{}, `echo $$ >"$1/cgroup.procs"; shift
		exec timeout -s KILL 15m setpriv --pdeathsig KILL unshare --mount --pid --net --uts --ipc --cgroup --kill-child bash "$@"`,
		newSystemdCgroup(t), filepath.Join(lab.Root, "internal/testkit/e2e/testdata/install/machine.sh"), t.TempDir(), work)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(runBash(t, work, "tail -n 40 output journal"))
		}
	})
	e2e.Eventually(t, e2e.LongTimeout, "the end of the session", func() error {
		if p.ExitsWithin(0) {
			if p.ExitCode() == 77 {
				t.Skipf("no private root can be mounted here: %s", strings.TrimSpace(p.Stderr.String()))
			}
			t.Fatalf("systemd exited with code %d", p.ExitCode())
		}
		_, err := os.Stat(filepath.Join(work, "done"))
		return err
	})
	output := runBash(t, work, "cat output") + "\n"
	for _, problem := range s.Check("\n" + output) {
		t.Errorf("%s or %s, %s", installPage, deployPage, problem)
	}
	return output
}
