package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// Large values get blob files only after the whole cluster is upgraded. A scrub finds a corrupt file, and the documented
// restart makes a downgrade possible again, even if a file is missing.
func TestBlobFilesAcrossUpgrades(t *testing.T) {
	t.Parallel()
	older := releaseBeforeDataTypes.newLab(t)
	nodes := lab.StartClusterWithBinary(t, older, 2)
	n := nodes[0]
	awaitCommandOutput(t, n, "", "props", "b", "allow_mult=false") // A repeated put must not create siblings.
	valueOf := func(key string) string { return key + strings.Repeat("v", 100_000) }
	var keys []string
	writeLargeValue := func() {
		key := fmt.Sprint("k", len(keys))
		awaitCommandOutput(t, n, "", "put", "b", key, valueOf(key), "--w", "all")
		keys = append(keys, key)
	}
	blobFiles := func() []string {
		files, err := filepath.Glob(filepath.Join(n.Dir, "objects", "blobs", "*", "*"))
		if err != nil {
			t.Fatal(err)
		}
		return files
	}

	restartWithBinary(t, n, lab)
	n.AwaitReady(t)
	n.AwaitAlive(t, 2)
	if writeLargeValue(); len(blobFiles()) > 0 {
		t.Fatal("the node has written a blob file while an older member was running")
	}
	restartWithBinary(t, nodes[1], lab)
	e2e.Eventually(t, e2e.ShortTimeout, "a large value gets a blob file", func() error {
		if writeLargeValue(); len(blobFiles()) == 0 {
			return fmt.Errorf("%d values have no file", len(keys))
		}
		return nil
	})
	awaitCommandOutput(t, n, "--blob-files=false", "status")

	if err := os.Truncate(blobFiles()[0], 5000); err != nil {
		t.Fatal(err)
	}
	awaitCommandOutput(t, n, "", "scrub", "--now")
	e2e.Eventually(t, e2e.ShortTimeout, "the corrupt record is repaired", func() error {
		if files := blobFiles(); len(files) != 2 {
			return fmt.Errorf("want the corrupt file and its replacement, have %v", files)
		}
		return e2e.CheckRepaired(t, nodes)
	})

	lostFiles := blobFiles()
	writeLargeValue() // This value's file stays intact.
	restartWithBinary(t, n, older)
	if code, err := n.Wait(t, e2e.ShortTimeout), n.Stderr.CheckContains("has format 2"); code != 1 || err != nil {
		t.Errorf("the older version exited with code %d: %v", code, err)
	}
	for _, file := range lostFiles {
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	n.Lab = lab
	n.Start(t, "--blob-files=false")
	n.AwaitReady(t)
	if err := n.Stderr.CheckContains("some large values were not moved"); err != nil {
		t.Error(err)
	}
	awaitCommandOutput(t, n, "", "scrub", "--now", "--wait")
	restartWithBinary(t, n, older)
	n.AwaitReady(t)
	nodes[1].Kill()
	for _, key := range keys {
		awaitCommandOutput(t, n, valueOf(key), "get", "b", key, "--r", "1")
	}
}
