package backupjob

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
)

const savedBlocks = 40

// numberedBlocks returns savedBlocks different blocks with one key each.
func numberedBlocks() (blocks []archive.Block) {
	const zstdHeaderFor1000Bytes = "\x28\xb5\x2f\xfd\xa0\xe8\x03\x00\x00"
	for i := range savedBlocks {
		blocks = append(blocks, archive.Block{Count: 1, Packed: fmt.Append([]byte(zstdHeaderFor1000Bytes), "block ", i)})
	}
	return blocks
}

// fakeTarget remembers the blocks that it has restored.
type fakeTarget struct {
	cluster     string
	hasDeleted  bool // the keys that the node lacks have tombstones, so a restore revives them
	failAfter   int  // if positive, the node rejects every page once it has this many blocks
	mu          sync.Mutex
	has         map[string]bool
	largestPage int // in blocks
}

func (n *fakeTarget) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(time.Millisecond) // In simulated time, earlier requests then finish first.

	n.mu.Lock()
	defer n.mu.Unlock()
	_, page, err := archive.ReadRestorePage(r.Body)
	if err != nil || n.failAfter > 0 && len(n.has) >= n.failAfter {
		return &http.Response{StatusCode: http.StatusBadRequest, Body: http.NoBody}, err
	}

	report := backup.Report{Counts: map[backup.Outcome]int64{}, Cluster: n.cluster, MaxPageBytes: archive.MaxPageBytes}
	report.Keys = map[backup.Outcome][]string{}
	n.largestPage = max(n.largestPage, len(page.Blocks))

	for _, b := range page.Blocks {
		outcome := backup.Restored
		if n.hasDeleted {
			outcome = backup.Revived
		}
		if n.has[string(b.Packed)] {
			outcome = backup.Unchanged
		}
		report.Counts[outcome]++
		if outcome == backup.Revived {
			report.Keys[outcome] = append(report.Keys[outcome], "/buckets/b/keys/k")
		}

		n.has[string(b.Packed)] = true
	}

	body, err := json.Marshal(report)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

const (
	savedFiles    = 4
	blocksPerFile = savedBlocks / savedFiles
)

func writeArchive(t *testing.T, path string, h archive.Header, blocks ...archive.Block) {
	t.Helper()
	file, err := archive.Encode(h, blocks...)
	if err == nil {
		err = os.WriteFile(path, file, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// writeBackupDir writes the numbered blocks as a directory with several partitions.
func writeBackupDir(t *testing.T) (dir string) {
	dir = t.TempDir()
	manifest := archive.Header{Cluster: "source", Partitions: savedFiles, Time: time.Unix(1, 0)}

	for p := range savedFiles {
		path := partitionFile(dir, p)
		writeArchive(t, path, archive.Header{Cluster: "source"}, numberedBlocks()[p*blocksPerFile:][:blocksPerFile]...)

		summary, err := verifyArchive(path)
		if err != nil {
			t.Fatal(err)
		}
		manifest.Files = append(manifest.Files, summary.checksum)
	}

	writeArchive(t, filepath.Join(dir, manifestFile), manifest)
	return dir
}

func TestRestoreFailsIfTheWorldChangesAfterItsStart(t *testing.T) {
	for want, change := range map[string]func(lastFile string, target *fakeTarget) error{
		"truncated": func(lastFile string, _ *fakeTarget) error {
			info, err := os.Stat(lastFile)
			if err != nil {
				return err
			}
			return os.Truncate(lastFile, info.Size()-1)
		},
		"replaced": func(lastFile string, _ *fakeTarget) error {
			writeArchive(t, lastFile, archive.Header{Cluster: "source"})
			return nil
		},
		"different cluster": func(_ string, target *fakeTarget) error {
			target.cluster = "other"
			return nil
		},
	} {
		dir, target := writeBackupDir(t), &fakeTarget{cluster: "c", has: map[string]bool{}}
		j := newJob(t, target)
		j.Notify = func(string) {
			if err := change(partitionFile(dir, savedFiles-1), target); err != nil {
				t.Error(err)
			}
		}

		if err := j.Restore(t.Context(), dir); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// All blocks have been read when the last request fails, so only that request can report the failure.
func TestRestoreFailsIfItsLastPageFails(t *testing.T) {
	errFull := errors.New("the list of keys cannot be written")

	for name, fail := range map[string]func(*fakeTarget, *Job){
		"the node":   func(n *fakeTarget, _ *Job) { n.failAfter = 1 },
		"the output": func(_ *fakeTarget, j *Job) { j.OnKey = func(backup.Outcome, string) error { return errFull } },
	} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "backup.cwb")
			writeArchive(t, path, archive.Header{Cluster: "source"}, numberedBlocks()[:2]...)
			target := &fakeTarget{hasDeleted: true, has: map[string]bool{}}
			j := newJob(t, target)
			fail(target, j)

			if err := j.Restore(t.Context(), path); err == nil {
				t.Errorf("%s has failed, and the restore succeeds", name)
			}
		})
	}
}

// A node applies the reap epoch of a page's first block to the whole page.
func TestBlockWithAnotherReapEpochStartsANewPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocks := numberedBlocks()
		for i := range blocks {
			blocks[i].ReapEpoch = uint64(i / 3)
		}
		path := filepath.Join(t.TempDir(), "backup.cwb")
		writeArchive(t, path, archive.Header{Cluster: "source"}, blocks...)

		target := &fakeTarget{has: map[string]bool{}}
		err := newJob(t, target).Restore(t.Context(), path)
		if err != nil || len(target.has) != savedBlocks || target.largestPage != 3 {
			t.Errorf("the cluster has got %d blocks in pages of up to %d: %v", len(target.has), target.largestPage, err)
		}
	})
}
