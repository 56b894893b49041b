package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"uuid"

	"golang.org/x/sys/unix"
)

func mustOpen(t *testing.T, path string) *Dir {
	t.Helper()
	d, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

// wantOpenError checks that Open fails with an error that names the directory and contains reason.
func wantOpenError(t *testing.T, path, reason string) {
	t.Helper()
	d, err := Open(path)
	if err == nil {
		d.Close()
		t.Fatalf("opened %s", path)
	}
	if !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %q, want it to name %s and %q", err, path, reason)
	}
}

func writeTestFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestOpenKeepsIdentity(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a", "b")
	d := mustOpen(t, path)
	node := d.Node()
	if _, err := uuid.Parse(node); err != nil {
		t.Errorf("node is %q: %v", node, err)
	}
	if d.Path() != path {
		t.Errorf("path is %s, want %s", d.Path(), path)
	}
	for range 2 {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}
	if again := mustOpen(t, path).Node(); again != node {
		t.Errorf("node is %s, then %s", node, again)
	}
	if other := mustOpen(t, t.TempDir()).Node(); other == node {
		t.Errorf("two directories are node %s", node)
	}
}

func TestRelativePathIsMadeAbsolute(t *testing.T) {
	t.Chdir(t.TempDir())
	if d := mustOpen(t, "data"); !filepath.IsAbs(d.Path()) {
		t.Errorf("path is %s", d.Path())
	}
}

func TestOneProcessAtATime(t *testing.T) {
	path := t.TempDir()
	d := mustOpen(t, path)
	wantOpenError(t, path, fmt.Sprint("in use by process ", os.Getpid()))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	mustOpen(t, path)
}

func TestOpenRefuses(t *testing.T) {
	const validIdentity = `{"format":1,"node":"6ba7b810-9dad-11d1-80b4-00c04fd430c8"}`
	cases := []struct{ name, file, text, reason string }{
		{"newer format", identityFile, `{"format":3,"node":"anything","more":true}`, "a newer Cartwheel wrote"},
		{"no format", identityFile, `{"node":"6ba7b810-9dad-11d1-80b4-00c04fd430c8"}`, "is corrupt"},
		{"no node", identityFile, `{"format":1}`, "is corrupt"},
		{"truncated identity", identityFile, validIdentity[:20], "is corrupt"},
		{"empty identity", identityFile, "", "is corrupt"},
		{"files without identity", "ring.json", "{}", "ring.json"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			path := t.TempDir()
			writeTestFile(t, filepath.Join(path, c.file), c.text)
			wantOpenError(t, path, c.reason)
			// The failed Open has changed nothing, and has released the lock.
			if got, err := os.ReadFile(filepath.Join(path, c.file)); err != nil || string(got) != c.text {
				t.Errorf("the file is now %q, %v", got, err)
			}
			if err := os.Remove(filepath.Join(path, c.file)); err != nil {
				t.Fatal(err)
			}
			writeTestFile(t, filepath.Join(path, identityFile), validIdentity)
			mustOpen(t, path)
		})
	}
	file := filepath.Join(t.TempDir(), "file")
	writeTestFile(t, file, "")
	wantOpenError(t, file, "not a directory")
	wantOpenError(t, filepath.Join(file, "below"), "cannot be used")
}

// A new volume usually contains some system files.
func TestOpenAcceptsANewVolume(t *testing.T) {
	path := t.TempDir()
	for _, name := range []string{"lost+found", ".snapshots", ".zfs", "@eaDir"} {
		if err := os.Mkdir(filepath.Join(path, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{".gitkeep", ".DS_Store"} {
		writeTestFile(t, filepath.Join(path, name), "x")
	}
	writeTestFile(t, filepath.Join(path, "objects"), "")
	wantOpenError(t, path, "such as objects")
	if err := os.Remove(filepath.Join(path, "objects")); err != nil {
		t.Fatal(err)
	}
	mustOpen(t, path).Close()
	if _, err := os.Stat(filepath.Join(path, ".gitkeep")); err != nil {
		t.Error(err)
	}
}

func TestOpenRefusesReadOnlyDirectory(t *testing.T) {
	path := t.TempDir()
	mustOpen(t, path).Close()
	if os.Getuid() == 0 { // Permissions do not stop root, but a read-only mount does.
		bind := t.TempDir()
		if err := unixMountReadOnly(path, bind); err != nil {
			t.Skipf("needs a read-only mount to test as root: %v", err)
		}
		t.Cleanup(func() { unmount(t, bind) })
		path = bind
	} else {
		t.Cleanup(func() { os.Chmod(path, 0o755) })
		if err := os.Chmod(path, 0o555); err != nil {
			t.Fatal(err)
		}
	}
	wantOpenError(t, path, "not writable")
}

func TestSaveAndLoad(t *testing.T) {
	path := t.TempDir()
	d := mustOpen(t, path)
	if _, err := d.Load("ring.json"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("before the first save: %v", err)
	}
	for _, text := range []string{"one", "", strings.Repeat("long", 100_000), "last"} {
		if err := d.Save("ring.json", []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got, err := d.Load("ring.json"); err != nil || string(got) != text {
			t.Errorf("loaded %d bytes, %v, saved %d", len(got), err, len(text))
		}
	}
	d.Close()
	for _, err := range []error{d.Save("ring.json", nil),
		func() error { _, err := d.Load("ring.json"); return err }()} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	}
	if got, err := mustOpen(t, path).Load("ring.json"); err != nil || string(got) != "last" {
		t.Errorf("loaded %q, %v after reopening", got, err)
	}
}

// Load detects every flipped bit and every truncation.
func TestLoadDetectsCorruption(t *testing.T) {
	path := t.TempDir()
	d := mustOpen(t, path)
	const saved = `{"n":3}`
	if err := d.Save("ring.json", []byte(saved)); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(path, "ring.json")
	if _, err := unix.Getxattr(file, checksumAttribute, nil); err != nil {
		t.Skipf("the file system keeps no attributes: %v", err)
	}
	for i := range saved {
		for bit := range 8 {
			changed := []byte(saved)
			changed[i] ^= 1 << bit
			for _, changed := range []string{string(changed), saved[:i]} {
				writeTestFile(t, file, changed)
				if got, err := d.Load("ring.json"); !errors.Is(err, ErrDamaged) {
					t.Errorf("loaded %q, %v", got, err)
				}
			}
		}
	}
	writeTestFile(t, file, saved)
	if got, err := d.Load("ring.json"); err != nil || string(got) != saved {
		t.Errorf("loaded %q, %v", got, err)
	}
	identity, err := os.ReadFile(filepath.Join(path, identityFile))
	if err != nil {
		t.Fatal(err)
	}
	d.Close()
	writeTestFile(t, filepath.Join(path, identityFile), strings.Replace(string(identity), d.Node(), uuid.New().String(), 1))
	wantOpenError(t, path, "is corrupt")
}

func TestMetadataFileNames(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	for _, name := range []string{"a", "0", "ring.json", "a-b_c.d", strings.Repeat("n", 64)} {
		if err := d.Save(name, []byte(name)); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	node := d.Node()
	for _, name := range []string{
		"", ".", "..", "../x", "a/b", `a\b`, ".tmp-x", "-a", "_a", "LOCK", "A", "ä", "a b", "a\x00", identityFile,
		strings.Repeat("n", 65),
	} {
		if err := d.Save(name, nil); err == nil {
			t.Errorf("%q was saved", name)
		}
		if _, err := d.Load(name); err == nil {
			t.Errorf("%q was loaded", name)
		}
	}
	path := d.Path()
	d.Close()
	if again := mustOpen(t, path).Node(); again != node {
		t.Errorf("node is %s, then %s", node, again)
	}
}

// A crash during Save leaves the old file and a partly written temporary file, which the next Open
// removes.
func TestCrashDuringSave(t *testing.T) {
	path := t.TempDir()
	d := mustOpen(t, path)
	if err := d.Save("ring.json", []byte("old")); err != nil {
		t.Fatal(err)
	}
	d.Close()
	for _, left := range []string{"", "n", "new"} {
		writeTestFile(t, filepath.Join(path, tempPrefix+"ring.json-123"), left)
		writeTestFile(t, filepath.Join(path, tempPrefix+identityFile+"-123"), left)
		d := mustOpen(t, path)
		if got, err := d.Load("ring.json"); err != nil || string(got) != "old" {
			t.Errorf("loaded %q, %v", got, err)
		}
		d.Close()
		if left, _ := filepath.Glob(filepath.Join(path, tempPrefix+"*")); len(left) != 0 {
			t.Errorf("left over: %v", left)
		}
	}
	// A crash during the first Open leaves a lock file and a temporary file, but no identity.
	fresh := t.TempDir()
	writeTestFile(t, filepath.Join(fresh, lockFile), "99\n")
	writeTestFile(t, filepath.Join(fresh, tempPrefix+identityFile+"-1"), "{")
	mustOpen(t, fresh)
}

func TestAppend(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	for _, step := range []struct {
		do   func(string, []byte) error
		data string
		want string
	}{{d.Append, "a\n", "a\n"}, {d.Append, "b\n", "a\nb\n"}, {d.Save, "", ""}, {d.Append, "c\n", "c\n"}} {
		if err := step.do("props.log", []byte(step.data)); err != nil {
			t.Fatal(err)
		}
		if got, err := d.Load("props.log"); err != nil || string(got) != step.want {
			t.Errorf("loaded %q, %v; want %q", got, err, step.want)
		}
	}
	if err := d.Append("Not/a name", nil); err == nil {
		t.Error("Append accepted an invalid name")
	}
	d.Close()
	if err := d.Append("props.log", []byte("d\n")); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// A concurrent reader never sees mixed or empty content, and a failed save leaves no temporary
// file.
func TestSaveIsAtomic(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	if err := d.Save("doc", []byte(strings.Repeat("0", 50_000))); err != nil {
		t.Fatal(err)
	}
	var writers, reader sync.WaitGroup
	stop := make(chan struct{})
	reader.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			got, err := d.Load("doc")
			if err != nil || len(got) != 50_000 || strings.Trim(string(got), string(got[:1])) != "" {
				t.Errorf("loaded %d bytes, mixed or with %v", len(got), err)
				return
			}
		}
	})
	for g := range 4 {
		writers.Go(func() {
			for i := range 10 {
				if err := d.Save("doc", []byte(strings.Repeat(fmt.Sprint((g+i)%10), 50_000))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	close(stop)
	reader.Wait()
	if err := os.Mkdir(filepath.Join(d.Path(), "taken"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := d.Save("taken", []byte("x")); err == nil {
		t.Error("saved over a directory")
	}
	if left, _ := filepath.Glob(filepath.Join(d.Path(), tempPrefix+"*")); len(left) != 0 {
		t.Errorf("left over: %v", left)
	}
}

func BenchmarkSave(b *testing.B) {
	d, err := Open(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	defer d.Close()
	data := make([]byte, 10_000)
	b.ReportAllocs()
	for b.Loop() {
		if err := d.Save("doc", data); err != nil {
			b.Fatal(err)
		}
	}
}

// A relative path cannot be resolved if the working directory was deleted. The error must still
// name the path.
func TestOpenNamesARelativePath(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Remove(dir); err != nil {
		t.Skip(err) // Some systems cannot remove the working directory.
	}
	if _, err := Open("nodes/data"); err == nil || !strings.Contains(err.Error(), "nodes/data") {
		t.Errorf("got %v", err)
	}
}

// A mistyped --data must not cost another program its temporary files.
func TestOpenLeavesFilesOfAForeignDirectory(t *testing.T) {
	path := t.TempDir()
	for _, name := range []string{tempPrefix + "upload", "notes.txt"} {
		if err := os.WriteFile(filepath.Join(path, name), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if d, err := Open(path); err == nil {
		d.Close()
		t.Fatal("Open accepted a directory with foreign files")
	}
	if _, err := os.Stat(filepath.Join(path, tempPrefix+"upload")); err != nil {
		t.Errorf("Open removed a file from the directory that it refused: %v", err)
	}
}
