package backupjob

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/testkit/synctrace"
)

// serveOnePartition fakes a cluster whose backup writes one file at a time.
func serveOnePartition(*http.Request) (*http.Response, error) {
	body, err := archive.Encode(archive.Header{Cluster: "c", Partitions: 1})
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func TestSyncOrderOfABackup(t *testing.T) {
	synctrace.Check(t, func(t *testing.T, dir string) func() error {
		j := newJob(t, roundTripper(serveOnePartition))
		return func() error { return j.Backup(t.Context(), dir+"/b/", "") }
	}, `
		mkdir b
		sync .
		write b/unfinished.cwb.part
		sync b/unfinished.cwb.part
		rename b/unfinished.cwb.part b/unfinished.cwb
		write b/00000.cwb.part
		sync b/00000.cwb.part
		rename b/00000.cwb.part b/00000.cwb
		sync b  # The manifest must not exist without the files that it lists.
		write b/manifest.cwb.part
		sync b/manifest.cwb.part
		rename b/manifest.cwb.part b/manifest.cwb
		sync b  # A directory with neither the manifest nor the marker cannot be resumed.
		remove b/unfinished.cwb
		return`)
}

func TestBackupFinishesWhereDirectoriesCannotBeSynced(t *testing.T) {
	for errno, isFinished := range map[syscall.Errno]bool{syscall.EINVAL: true, syscall.EIO: false} {
		t.Cleanup(fsync.Observe(func(f *os.File) error {
			if filepath.Ext(f.Name()) == partSuffix {
				return nil
			}
			return errno
		}))

		for _, dir := range []string{t.TempDir(), filepath.Join(t.TempDir(), "new")} {
			err := newJob(t, roundTripper(serveOnePartition)).Backup(t.Context(), dir, "")
			if (err == nil) != isFinished || IsBackupDir(dir) != isFinished {
				t.Errorf("%v in %s: got %v", errno, dir, err)
			}
		}
	}
}
