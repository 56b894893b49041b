package backupjob

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
)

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

// writeBackupDir writes the blocks of writeLongBackup as a directory with several partitions.
func writeBackupDir(t *testing.T) (dir string) {
	dir = t.TempDir()
	manifest := archive.Header{Cluster: "source", Partitions: savedFiles}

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

// interruptedRestore is a restore of a directory that has finished half of the blocks.
type interruptedRestore struct {
	*Job
	target            *fakeTarget
	dir, positionPath string
}

func withInterruptedRestore(t *testing.T, test func(*testing.T, interruptedRestore)) {
	synctest.Test(t, func(t *testing.T) {
		r := interruptedRestore{target: &fakeTarget{cluster: "c", has: map[string]bool{}}, dir: writeBackupDir(t)}
		for _, b := range numberedBlocks()[:savedBlocks/2] {
			r.target.has[string(b.Packed)] = true
		}

		r.Job = newJob(r.target)
		r.StateDir = t.TempDir()
		r.positionPath = saveHalfwayPosition(t, r.Job, filepath.Join(r.dir, manifestFile), r.target.cluster)
		test(t, r)
	})
}

// expectSent restores the backup, and checks how many blocks that has taken.
func (r interruptedRestore) expectSent(t *testing.T, blocks int) {
	t.Helper()
	err := r.Restore(t.Context(), r.dir)
	if err != nil || r.target.sentBlocks != blocks || len(r.target.has) != savedBlocks {
		t.Errorf("%d blocks were sent, want %d; the cluster has %d, and the error is %v", r.target.sentBlocks, blocks, len(r.target.has), err)
	}
}

func TestRepeatedRestoreSamplesEveryFinishedFile(t *testing.T) {
	withInterruptedRestore(t, func(t *testing.T, r interruptedRestore) { r.expectSent(t, savedBlocks/2) })

	for lostFile := range savedFiles / 2 {
		withInterruptedRestore(t, func(t *testing.T, r interruptedRestore) {
			delete(r.target.has, string(numberedBlocks()[lostFile*blocksPerFile].Packed))
			r.expectSent(t, savedBlocks)
		})
	}
}

func TestInvalidPositionSkipsNothing(t *testing.T) {
	for _, text := range []string{"", "20x", "-1", fmt.Sprint(savedBlocks + 1)} {
		withInterruptedRestore(t, func(t *testing.T, r interruptedRestore) {
			for _, b := range numberedBlocks()[:savedBlocks-1] { // No sample is missing.
				r.target.has[string(b.Packed)] = true
			}
			if err := os.WriteFile(r.positionPath, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}

			r.expectSent(t, savedBlocks)
			if done := r.Progress().Done; done != savedBlocks {
				t.Errorf("after the position %q, %d objects count as done", text, done)
			}
		})
	}
}

// A position of a dry run would make the real restore skip objects.
func TestDryRunNeitherUsesNorChangesThePosition(t *testing.T) {
	withInterruptedRestore(t, func(t *testing.T, r interruptedRestore) {
		r.DryRun = true
		if err := r.Restore(t.Context(), r.dir); err != nil || r.Progress().Objects != savedBlocks {
			t.Errorf("the dry run has reported %d objects: %v", r.Progress().Objects, err)
		}

		if text, err := os.ReadFile(r.positionPath); string(text) != fmt.Sprint(savedBlocks/2) {
			t.Errorf("the position is %q: %v", text, err)
		}
	})
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestPositionIsNotTrustedWithoutItsSample(t *testing.T) {
	withInterruptedRestore(t, func(t *testing.T, r interruptedRestore) {
		r.HTTP.Transport = roundTripFunc(func(request *http.Request) (*http.Response, error) {
			if request.URL.Query().Get("dry_run") == "true" {
				return &http.Response{StatusCode: http.StatusBadRequest, Body: http.NoBody}, nil
			}
			return r.target.RoundTrip(request)
		})

		if err := r.Restore(t.Context(), r.dir); err == nil || r.target.sentBlocks > 0 {
			t.Errorf("%d blocks were sent, and the error is %v", r.target.sentBlocks, err)
		}
	})
}

// A killed restore has no chance to save its position at the end.
func TestPositionIsSavedDuringARestore(t *testing.T) {
	withInterruptedRestore(t, func(t *testing.T, r interruptedRestore) {
		var latest []byte
		r.HTTP.Transport = roundTripFunc(func(request *http.Request) (*http.Response, error) {
			time.Sleep(2 * saveInterval)

			r.target.mu.Lock()
			text, err := os.ReadFile(r.positionPath)
			latest = text
			r.target.mu.Unlock()
			if err != nil {
				return nil, err
			}
			return r.target.RoundTrip(request)
		})

		if err := r.Restore(t.Context(), r.dir); err != nil || string(latest) == fmt.Sprint(savedBlocks/2) {
			t.Errorf("the last request saw the position %s, and the error is %v", latest, err)
		}
	})
}

func TestRestoreFailsIfAFileIsDamagedAfterItsVerification(t *testing.T) {
	withInterruptedRestore(t, func(t *testing.T, r interruptedRestore) {
		path := partitionFile(r.dir, savedFiles-1)
		r.Notify = func(string) {
			info, err := os.Stat(path)
			if err == nil {
				err = os.Truncate(path, info.Size()-1)
			}
			if err != nil {
				t.Error(err)
			}
		}

		if err := r.Restore(t.Context(), r.dir); err == nil {
			t.Error("the restore has succeeded")
		}
	})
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
			j := newJob(target)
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
		err := newJob(target).Restore(t.Context(), path)
		if err != nil || len(target.has) != savedBlocks || target.largestPage != 3 {
			t.Errorf("the cluster has got %d blocks in pages of up to %d: %v", len(target.has), target.largestPage, err)
		}
	})
}
