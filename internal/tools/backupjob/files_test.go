package backupjob

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestBackupFollowsASymbolicLinkBeforeTheParentDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.MkdirAll("far/away", 0o700), os.Symlink("far/away", "link"), os.Mkdir("new", 0o700)); err != nil {
		t.Fatal(err)
	}

	node := &fakeNode{objects: 1}
	err := errors.Join(newJob(t, node).Backup(t.Context(), "link/../new", ""), newJob(t, node).Restore(t.Context(), "link/../new"))
	if err != nil || !IsBackupDir("far/new") || IsBackupDir("new") {
		t.Errorf("far/new has the backup: %t; the error is %v", IsBackupDir("far/new"), err)
	}
}

func TestReusedFileIsNoSymbolicLink(t *testing.T) {
	t.Chdir(t.TempDir())
	to := filepath.Join(t.TempDir(), "copy")

	err := errors.Join(os.WriteFile("file", []byte("data"), 0o600), os.Symlink("file", "link"))
	if err := errors.Join(err, linkOrCopy("link", to)); err != nil {
		t.Fatal(err)
	}
	if data, err := os.ReadFile(to); string(data) != "data" {
		t.Errorf("the reused file has %q, %v", data, err)
	}
}
