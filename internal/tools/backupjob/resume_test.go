package backupjob

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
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

// writeLongBackup writes the numbered blocks as one file.
func writeLongBackup(t *testing.T) (path string) {
	path = filepath.Join(t.TempDir(), "backup.cwb")
	writeArchive(t, path, archive.Header{Cluster: "source"}, numberedBlocks()...)
	return path
}

// fakeTarget remembers the blocks that it has restored.
type fakeTarget struct {
	cluster     string
	isOld       bool // the node accepts only one block in a page
	hasDeleted  bool // the keys that the node lacks have tombstones, so a restore revives them
	failAfter   int  // if positive, the node rejects every page once it has this many blocks
	mu          sync.Mutex
	has         map[string]bool
	sentBlocks  int    // without dry runs
	largestPage int    // in blocks
	onStore     func() // if not nil, is called for each block that is stored
}

func (n *fakeTarget) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(time.Millisecond) // In simulated time, earlier requests then finish first.

	n.mu.Lock()
	defer n.mu.Unlock()
	_, page, err := archive.ReadRestorePage(r.Body)
	if err != nil || n.failAfter > 0 && len(n.has) >= n.failAfter || n.isOld && len(page.Blocks) > 1 {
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

		if r.URL.Query().Get("dry_run") != "true" {
			n.has[string(b.Packed)] = true
			n.sentBlocks++
			if n.onStore != nil {
				n.onStore()
			}
		}
	}

	body, err := json.Marshal(report)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func ageFiles(t *testing.T, dir string, age time.Duration) {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		err = errors.Join(err, os.Chtimes(filepath.Join(dir, f.Name()), time.Time{}, time.Now().Add(-age)))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestRepeatedRestoreSkipsOnlyWhatThisClusterHasFinished(t *testing.T) {
	synctest.Test(t, testRepeatedRestore)
}

func testRepeatedRestore(t *testing.T) {
	path := writeLongBackup(t)
	for name, c := range map[string]struct {
		change    func(*fakeTarget, *Job)
		wantsSkip bool
	}{
		"same command":    {func(*fakeTarget, *Job) {}, true},
		"other endpoint":  {func(_ *fakeTarget, j *Job) { j.Endpoints, j.Fast = []string{"b"}, true }, true},
		"other cluster":   {func(n *fakeTarget, _ *Job) { n.cluster = "other" }, false},
		"data has gone":   {func(n *fakeTarget, _ *Job) { clear(n.has) }, false},
		"other selection": {func(_ *fakeTarget, j *Job) { j.Bucket = "b" }, false},
		"much later":      {func(_ *fakeTarget, j *Job) { ageFiles(t, j.StateDir, 8*24*time.Hour) }, false},
		"with revive":     {func(_ *fakeTarget, j *Job) { j.Revive = true }, false},
	} {
		skips := 0
		for seed := range uint64(10) {
			stateDir := t.TempDir()
			random := rand.New(rand.NewPCG(seed, 0))
			target := &fakeTarget{cluster: "c", isOld: seed%2 == 0, failAfter: 10 + random.IntN(10), has: map[string]bool{}}
			restore := func(change func(*fakeTarget, *Job)) (*Job, error) {
				j := newJob(target)
				j.StateDir, target.sentBlocks = stateDir, 0
				change(target, j)
				return j, j.Restore(t.Context(), path)
			}

			if _, err := restore(func(*fakeTarget, *Job) {}); err == nil {
				continue // A few large pages have carried the whole backup.
			}
			target.failAfter = 0
			j, err := restore(c.change)
			if err != nil || len(target.has) != savedBlocks || j.Progress().Done != savedBlocks {
				t.Fatalf("%s, seed %d: the cluster has %d blocks after %+v: %v", name, seed, len(target.has), j.Progress(), err)
			}
			if target.sentBlocks < savedBlocks {
				skips++
			}

			if _, err := restore(c.change); err != nil || target.sentBlocks != savedBlocks {
				t.Errorf("%s, seed %d: after a complete restore, the next sent %d blocks: %v", name, seed, target.sentBlocks, err)
			}
		}

		if skips > 0 != c.wantsSkip {
			t.Errorf("%s: %d of the repeats skipped blocks", name, skips)
		}
	}
}

func TestRepeatedReviveNoticesThatTheKeysWereDeletedAgain(t *testing.T) {
	path := writeLongBackup(t)
	target := &fakeTarget{cluster: "c", hasDeleted: true, has: map[string]bool{}}
	j := newJob(target)
	j.StateDir = t.TempDir()
	j.Revive = true
	saveHalfwayPosition(t, j, path, target.cluster)

	if err := j.Restore(t.Context(), path); err != nil || len(target.has) != savedBlocks {
		t.Errorf("the cluster has %d of %d blocks: %v", len(target.has), savedBlocks, err)
	}
}

// saveHalfwayPosition writes the file that an interrupted restore of a backup leaves, and returns its path.
func saveHalfwayPosition(t *testing.T, j *Job, backupPath, cluster string) string {
	t.Helper()
	_, files, _, err := j.verifyAll(t.Context(), backupPath)
	if err != nil {
		t.Fatal(err)
	}

	path := j.positionPath(files, backup.Report{Cluster: cluster})
	if err := writePosition(path, savedBlocks/2); err != nil {
		t.Fatal(err)
	}
	return path
}

// If this restore were killed after its first block, the next one would find that sample in the
// cluster, and would trust the old position.
func TestRefutedPositionIsDeletedBeforeAnythingIsRestored(t *testing.T) {
	path := writeLongBackup(t)
	target := &fakeTarget{cluster: "c", has: map[string]bool{}}
	j := newJob(target)
	j.StateDir = t.TempDir()
	positionPath := saveHalfwayPosition(t, j, path, target.cluster)

	target.onStore = sync.OnceFunc(func() {
		if text, err := os.ReadFile(positionPath); err == nil {
			t.Errorf("the position %s is still saved", text)
		}
	})
	if err := j.Restore(t.Context(), path); err != nil || len(target.has) != savedBlocks {
		t.Errorf("the cluster has %d blocks: %v", len(target.has), err)
	}
}
