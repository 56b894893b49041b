package backupjob

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/backup/archive"
)

// markSecondPage is like a healthy twoPageCluster whose second page may miss writes.
func markSecondPage(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Get("after") == "" {
		return twoPageCluster(time.Time{})(r)
	}
	body, err := archive.Encode(archive.Header{Cluster: "c", MayMissWrites: true})
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

// markUnchanged is like a twoPageCluster whose partition is unchanged, as far as it can be read.
func markUnchanged(*http.Request) (*http.Response, error) {
	body, err := archive.Encode(archive.Header{Cluster: "c", Partitions: 1, Digest: "same", MayMissWrites: true})
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func TestBackupRecordsThatItMayMissWrites(t *testing.T) {
	ctx, dir, healthy := t.Context(), t.TempDir(), twoPageCluster(time.Time{})
	next := t.TempDir()
	var stream bytes.Buffer
	resume := func(j *Job) error {
		if err := os.Rename(filepath.Join(dir, manifestFile), filepath.Join(dir, unfinishedFile)); err != nil {
			return err
		}
		return j.Backup(ctx, dir, "")
	}

	for _, step := range []struct {
		name    string
		cluster roundTripper
		run     func(*Job) error
		warns   bool
	}{
		{"stream", markSecondPage, func(j *Job) error { return j.BackupStream(ctx, &stream) }, true},
		{"restore of the stream", healthy, func(j *Job) error { return j.RestoreStream(ctx, &stream) }, true},
		{"backup", markSecondPage, func(j *Job) error { return j.Backup(ctx, dir, "") }, true},
		{"restore", healthy, func(j *Job) error { return j.Restore(ctx, dir) }, true},
		{"restore of one file", healthy, func(j *Job) error { return j.Restore(ctx, partitionFile(dir, 0)) }, true},
		{"incremental backup", healthy, func(j *Job) error { return j.Backup(ctx, t.TempDir(), dir) }, false},
		{"incremental backup in the same outage", markUnchanged, func(j *Job) error { return j.Backup(ctx, t.TempDir(), dir) }, true},
		{"resumed backup", healthy, resume, true},
		{"resumed strict backup", healthy, func(j *Job) error { j.Strict = true; return resume(j) }, false},
		{"restore of the new file", healthy, func(j *Job) error { return j.Restore(ctx, partitionFile(dir, 0)) }, false},
		{"incremental backup in a new outage", markUnchanged, func(j *Job) error { return j.Backup(ctx, next, dir) }, true},
		{"restore of its file", healthy, func(j *Job) error { return j.Restore(ctx, partitionFile(next, 0)) }, true},
	} {
		j, notes := newJob(step.cluster), ""
		j.Notify = func(text string) { notes += text }
		if err := step.run(j); err != nil || strings.Contains(notes, "may miss") != step.warns {
			t.Fatalf("%s: got the notes %q and the error %v", step.name, notes, err)
		}
	}
}
