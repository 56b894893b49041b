package userfile

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
)

// inMountNamespace runs the test again in a process with its own mounts, and calls do only there.
func inMountNamespace(t *testing.T, do func()) {
	const variable = "USERFILE_TEST_DIR"
	if dir := os.Getenv(variable); dir != "" {
		t.Chdir(dir)
		do()
		return
	}

	if out, err := exec.CommandContext(t.Context(), "unshare", "--mount", "true").CombinedOutput(); err != nil {
		t.Skipf("this test needs root and a mount namespace: %v: %s", err, out)
	}
	child := exec.CommandContext(t.Context(), "unshare", "--mount", os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"="+t.TempDir())
	if out, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestMounts(t *testing.T) {
	const (
		mountFile = "touch d/f; mount --bind host/f d/f; "
		rename    = "echo new >host/g; mv host/g host/f"
	)
	for name, c := range map[string]struct {
		setup string
		want  mountState
	}{
		"missing file":      {"", notMounted},
		"mounted directory": {"mount --bind host d; " + rename, notMounted},
		"link into a mount": {"mkdir m; mount --bind host m; ln -s ../m/f d/f; " + rename, notMounted},
		"edited in place":   {mountFile + "echo new >host/f", mounted},
		"directory renamed": {mountFile + "mv host other", mounted},
		"misleading name":   {"touch 'd/g (deleted)'; mount --bind host/f d/g*; ln -s 'g (deleted)' d/f", mounted},
		"replaced":          {mountFile + rename, mountedStale},
		"deleted":           {mountFile + "rm -r host", mountedStale},
		"second hard link":  {mountFile + "ln host/f backup; " + rename, mountedStale},
		"link to the mount": {"touch m; mount --bind host/f m; ln -s ../m d/f; " + rename, mountedStale},
		"on tmpfs":          {"mount -t tmpfs none host; touch host/f; " + mountFile + rename, mountedStale},
	} {
		t.Run(name, func(t *testing.T) {
			inMountNamespace(t, func() {
				shell(t, "mkdir host d; echo old >host/f; "+c.setup)
				if err := CheckCurrent("", "d/f"); errors.Is(err, ErrStaleMount) != (c.want == mountedStale) {
					t.Errorf("CheckCurrent returns %v", err)
				}

				target, err := Resolve("d/f")
				if err != nil {
					t.Fatal(err)
				}
				if _, err := Prepare(target, 0o600); (err == nil) != (c.want == notMounted) {
					t.Errorf("Prepare returns %v", err)
				}
			})
		})
	}
}

// A shell can pass a here-document as a file whose link count is zero.
func TestFileWithoutLinksIsCurrent(t *testing.T) {
	f, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if err := errors.Join(os.Remove(f.Name()), CheckCurrent(fmt.Sprint("/dev/fd/", f.Fd()))); err != nil {
		t.Error(err)
	}
}

func TestConcurrentUpdatesAreNoStaleMounts(t *testing.T) {
	t.Chdir(t.TempDir())
	shell(t, "ln -s ..data/secret secret")

	var writer sync.WaitGroup
	defer writer.Wait()
	done := make(chan struct{})
	writer.Go(func() {
		defer close(done)
		for i := range 200 {
			renameErr := errors.Join(os.WriteFile("new", nil, 0o600), os.Rename("new", "plain"))
			if err := errors.Join(renameErr, updateLikeKubernetes(i)); err != nil {
				t.Error(err)
			}
		}
	})

	for {
		if err := CheckCurrent("plain", "secret"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-done:
			return
		default:
		}
	}
}

// updateLikeKubernetes writes a new directory, points the link ..data at it, and deletes the previous directory.
func updateLikeKubernetes(version int) error {
	dir := fmt.Sprint("..", version)
	return errors.Join(
		os.Mkdir(dir, 0o700),
		os.WriteFile(dir+"/secret", nil, 0o600),
		os.Symlink(dir, "..data_tmp"),
		os.Rename("..data_tmp", "..data"),
		os.RemoveAll(fmt.Sprint("..", version-1)),
	)
}
