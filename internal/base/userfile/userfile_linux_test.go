package userfile

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// replace takes the results of Prepare.
func replace(r *Replacement, err error) error {
	if err != nil {
		return err
	}
	if err := r.Fill([]byte("new")); err != nil {
		return err
	}
	return r.Commit()
}

func TestLinksAndModes(t *testing.T) {
	for name, c := range map[string]struct{ setup, want string }{
		"new file":      {"", "644 new"},
		"private file":  {"touch f; chmod 400 f", "400 new"},
		"link":          {"echo old >t; chmod 666 t; ln -s t f", "644 new old"},
		"dangling link": {"ln -s t f", "644 new"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			shell(t, c.setup)
			if err := replace(Prepare("f", 0o644)); err != nil {
				t.Fatal(err)
			}
			if got := shell(t, "echo $(stat -c %a f; cat f; echo; test ! -e t || cat t)"); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestOnlyRegularFilesAreReplaced(t *testing.T) {
	for _, setup := range []string{"mkdir f", "mkfifo f"} {
		t.Chdir(t.TempDir())
		shell(t, setup)
		if replace(Prepare("f", 0o600)) == nil {
			t.Errorf("%s: the file was replaced", setup)
		}
	}
}

func TestACLIsKept(t *testing.T) {
	for _, setup := range []string{"chmod 600 f; setfacl -m u:65532:r f", "chmod 640 f; setfacl -d -m u:65532:r ."} {
		t.Chdir(t.TempDir())
		if out, err := exec.CommandContext(t.Context(), "sh", "-ec", "touch f; "+setup).CombinedOutput(); err != nil {
			t.Skipf("this test needs setfacl and a file system with ACLs: %s", out)
		}
		want := shell(t, "getfacl f")

		if err := replace(Prepare("f", 0o600)); err != nil {
			t.Fatal(err)
		}
		if got := shell(t, "getfacl f"); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", setup, got, want)
		}
	}
}

// asUser calls do with another effective user and group, which affects the whole process.
func asUser(t *testing.T, id int, do func() error) error {
	t.Helper()
	group := os.Getegid()
	if err := errors.Join(syscall.Setegid(id), syscall.Seteuid(id)); err != nil {
		t.Fatal(err)
	}
	result := do()
	if err := errors.Join(syscall.Seteuid(0), syscall.Setegid(group)); err != nil {
		t.Fatal(err)
	}
	return result
}

func TestOwners(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("this test needs root to act as other users")
	}

	for _, c := range []struct {
		setup  string
		user   int
		want   string
		isLost bool
	}{
		{"chown 700:701 f; chmod 640 f", 0, "700:701 640 new", false},
		{"chown 700:701 f; chmod 664 f", 800, "800:800 644 new", false},
		{"chown 800:701 f; chmod 600 f", 800, "800:800 600 new", false},
		{"chown 800:701 f; chmod 640 f", 800, "800:800 600 new", true},
		{"chown 700:800 f; chmod 640 f", 800, "800:800 600 new", true},
	} {
		t.Chdir(t.TempDir())
		shell(t, "chmod 777 .; echo old >f; "+c.setup)

		var r *Replacement
		err := asUser(t, c.user, func() (err error) {
			r, err = Prepare("f", 0o600)
			return replace(r, err)
		})
		if err != nil {
			t.Fatal(err)
		}

		got := shell(t, "echo $(stat -c '%u:%g %a' f; cat f; find . -name '.?*')")
		if got != c.want || (r.OwnerErr != nil) != c.isLost {
			t.Errorf("%s, as user %d: got %q and %v, want %q", c.setup, c.user, got, r.OwnerErr, c.want)
		}
	}
}

func TestNewGroupGainsNoReaders(t *testing.T) {
	for old := range fs.FileMode(0o1000) {
		if mode, isAccepted := adaptMode(old, true, false); isAccepted && mode&0o044 != 0 && old&0o044 != 0o044 {
			t.Errorf("%o became %o", old, mode)
		}
	}
}
