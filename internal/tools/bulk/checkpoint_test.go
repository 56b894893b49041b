package bulk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"cartwheel/internal/tools/job"
)

func TestCheckpointFiles(t *testing.T) {
	start := job.Position{Cluster: "c", Input: 1}
	const first, bucketB = "c.1.0.502a94aa", "c.1.10.dd6b36995453bf44.37ba9659" // Other releases read and write these lines.

	for name, c := range map[string]struct {
		text     string
		start    job.Position
		wantRank uint64
		wantErr  error
	}{
		"a new file":       {"", start, 0, nil},
		"a finished step":  {first + "\n" + bucketB, start, 16, nil},
		"a torn line":      {first + "\n" + bucketB[:len(bucketB)-1], start, 0, nil},
		"another cluster":  {first, job.Position{Cluster: "d", Input: 1}, 0, job.ErrOtherCluster},
		"another input":    {first, job.Position{Cluster: "c", Input: 2}, 0, job.ErrOtherInput},
		"not a checkpoint": {"notes\n" + first, start, 0, job.ErrNotPosition},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "state")
			if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}

			opened, err := openCheckpoint(path, c.start)
			if !errors.Is(err, c.wantErr) || opened.finishedRank("b") != c.wantRank || opened.finishedRank("a") != 0 {
				t.Fatalf("got the rank %d, %v", opened.finishedRank("b"), err)
			}
			if err != nil {
				return
			}

			// A repeat starts at the first key again, which must not move the position back.
			if err := errors.Join(opened.advance("b", 5), opened.close(true)); err != nil {
				t.Fatal(err)
			}
			reopened, err := openCheckpoint(path, c.start)
			if err := errors.Join(err, reopened.close(false)); err != nil || reopened.finishedRank("b") != max(c.wantRank, 5) {
				t.Errorf("after another step, got the rank %d, %v", reopened.finishedRank("b"), err)
			}
		})
	}
}
