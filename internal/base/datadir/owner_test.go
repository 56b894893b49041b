package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestStartupErrorNamesFilesOfAnotherUser(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{identityFile, "objects/000001.sst", "lost+found/recovered"} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	owner, cause := os.Geteuid(), errors.New("open the store")
	for _, tc := range []struct {
		name, dir, denied string
		uid               int
		advice            bool
	}{
		{"a table of another user", dir, "000001.sst", owner + 1, true},
		{"a table of the same user", dir, "000001.sst", owner, false},
		{"accessible files of another user", dir, "nothing", owner + 1, false},
		{"files of the volume", dir, "lost+found", owner + 1, false},
		{"not a data directory", filepath.Join(dir, "objects"), "000001.sst", owner + 1, false},
	} {
		err := explainOwnership(tc.dir, cause, tc.uid, func(file string) bool { return strings.Contains(file, tc.denied) })
		if !errors.Is(err, cause) || strings.Contains(err.Error(), fmt.Sprintf("chown -R %d ", tc.uid)) != tc.advice {
			t.Errorf("%s: the error is %q; want advice: %t", tc.name, err, tc.advice)
		}
	}
}

func TestDanglingSymbolicLinkIsNamed(t *testing.T) {
	dir := t.TempDir()
	link, target := filepath.Join(dir, "data"), filepath.Join(dir, "unmounted")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{link, filepath.Join(link, "n1")} {
		if _, err := Open(path); err == nil || !strings.Contains(err.Error(), "symbolic link to "+target) {
			t.Errorf("Open(%s) returned %v, want an error that names the link's target", path, err)
		}
	}
}
