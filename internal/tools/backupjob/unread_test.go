package backupjob

import (
	"bytes"
	"errors"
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
	complete, next := t.TempDir(), t.TempDir()
	var stream bytes.Buffer
	resume := func(j *Job) error {
		if err := os.Rename(filepath.Join(dir, manifestFile), filepath.Join(dir, unfinishedFile)); err != nil {
			return err
		}
		return j.Backup(ctx, dir, "")
	}

	for _, step := range []struct {
		name     string
		cluster  roundTripper
		run      func(*Job) error
		isMarked bool
	}{
		{"stream", markSecondPage, func(j *Job) error { return j.BackupStream(ctx, &stream) }, true},
		{"restore of the stream", healthy, func(j *Job) error { return j.RestoreStream(ctx, &stream) }, true},
		{"backup", markSecondPage, func(j *Job) error { return j.Backup(ctx, dir, "") }, true},
		{"restore", healthy, func(j *Job) error { return j.Restore(ctx, dir) }, true},
		{"restore of one file", healthy, func(j *Job) error { return j.Restore(ctx, partitionFile(dir, 0)) }, true},
		{"incremental backup", healthy, func(j *Job) error { return j.Backup(ctx, t.TempDir(), dir) }, false},
		{"incremental backup in the same outage", markUnchanged, func(j *Job) error { return j.Backup(ctx, t.TempDir(), dir) }, true},
		{"resumed backup in the same outage", markUnchanged, resume, true},
		{"resumed backup", healthy, resume, false},
		{"restore of the resumed backup", healthy, func(j *Job) error { return j.Restore(ctx, dir) }, false},
		{"complete backup", healthy, func(j *Job) error { return j.Backup(ctx, complete, "") }, false},
		{"incremental backup in a new outage", markUnchanged, func(j *Job) error { return j.Backup(ctx, next, complete) }, true},
		{"restore of its file", healthy, func(j *Job) error { return j.Restore(ctx, partitionFile(next, 0)) }, true},
	} {
		err := step.run(newJob(t, step.cluster))
		partial, isPartial := errors.AsType[*PartialError](err)
		if isMarked := isPartial && strings.Contains(partial.Error(), "may miss"); isMarked != step.isMarked || err != nil && !isMarked {
			t.Fatalf("%s: got the error %v", step.name, err)
		}
	}
}

// A node warns of its header if it has no majority, or cannot read the local writes of a zone.
func TestWarningAboutTheHeaderMakesABackupIncomplete(t *testing.T) {
	warn := func(r *http.Request) (*http.Response, error) {
		response, err := serveOnePartition(r)
		response.Header = http.Header{"X-Cartwheel-Warning": {"Too few members of a zone are up."}}
		return response, err
	}

	for _, isStrict := range []bool{false, true} {
		j, dir := newJob(t, roundTripper(warn)), t.TempDir()
		j.Strict = isStrict
		err := j.Backup(t.Context(), dir, "")

		isPartial := errors.As(err, new(*PartialError))
		if err == nil || isPartial == isStrict || IsBackupDir(dir) == isStrict {
			t.Errorf("strict %t: the error is %v, and a manifest exists: %t", isStrict, err, IsBackupDir(dir))
		}
		if manifest, _ := verifyArchive(filepath.Join(dir, manifestFile)); manifest.MayMissWrites == isStrict {
			t.Errorf("strict %t: the manifest is %+v", isStrict, manifest)
		}
	}
}
