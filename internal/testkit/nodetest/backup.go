package nodetest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/ring"
)

// BackupJob returns a job that backs up or restores through this node.
func (m *Node) BackupJob() *backupjob.Job {
	return NewBackupJob(m.Env.T, m.Env.HTTP, m.Self().HTTP)
}

// NewBackupJob returns a job that backs up or restores through the given endpoints.
func NewBackupJob(t testing.TB, via *http.Client, endpoints ...string) *backupjob.Job {
	logText := func(text string) { t.Log(text) }
	c, err := client.New(client.Config{HTTPClient: via, Endpoints: endpoints, Retries: cmp.Or(len(endpoints)-1, -1), OnWarning: logText})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)

	return &backupjob.Job{Client: c, RetryFor: 10 * time.Second, Notify: logText, OnKey: func(backup.Outcome, string) error { return nil }}
}

// UnlessFinished returns the error of a job, or nil if the job has finished and its backup has no gaps.
func UnlessFinished(err error) error {
	if partial, ok := errors.AsType[*backupjob.PartialError](err); ok && len(partial.Gaps) == 0 {
		return nil
	}
	return err
}

// Saved has the counters of a backup.
type Saved struct {
	Objects, Reused int64
	MayMissWrites   bool
}

// BackUp saves a backup without gaps in a directory with the given name. If since is the directory of an earlier
// backup, the new backup is incremental.
func (m *Node) BackUp(name, since string) (dir string, _ Saved) {
	m.Env.T.Helper()
	dir = filepath.Join(m.Env.Dir, name)
	j := m.BackupJob()
	err := j.Backup(m.Env.T.Context(), dir, since)
	Must(m.Env.T, UnlessFinished(err))

	counts := j.Progress().Counts
	return dir, Saved{counts[backupjob.Objects], counts[backupjob.Reused], err != nil}
}

// Outcomes returns the counts of a restore's outcomes.
func Outcomes(j *backupjob.Job) map[backup.Outcome]int64 {
	outcomes := map[backup.Outcome]int64{}
	for counter, n := range j.Progress().Counts {
		if counter != backupjob.Objects {
			outcomes[backup.Outcome(counter)] = n
		}
	}
	return outcomes
}

// RestoreFrom restores a backup, and checks the counts of outcomes unless counts is empty. A restore that has left out a key must say so.
func (m *Node) RestoreFrom(path string, o backup.Options, counts string) {
	m.Env.T.Helper()
	j := m.BackupJob()
	j.Bucket, j.Revive, j.DryRun, j.Fast = o.Bucket, o.Revive, o.DryRun, o.Fast
	err := j.Restore(m.Env.T.Context(), path)

	got := Outcomes(j)
	hidesKeys := err == nil && got[backup.Deleted]+got[backup.Reaped]+got[backup.Rewritten] > 0
	if UnlessFinished(err) != nil || hidesKeys || counts != "" && fmt.Sprint(got) != "map["+counts+"]" {
		m.Env.T.Fatalf("restore with %+v: %v, %v; want %s", o, got, err, counts)
	}
}

// SavedKeys returns the sorted keys that have a value in the files of a backup directory.
func SavedKeys(t *testing.T, dir string) (keys []string) {
	t.Helper()
	files, err := os.ReadDir(dir)
	Must(t, err)
	var codec archive.Codec
	for _, file := range files {
		f, err := os.Open(dir + "/" + file.Name())
		Must(t, err)
		r, err := archive.NewReader(f)
		Must(t, err)
		Must(t, errors.Join(r.Blocks(func(b archive.Block) error {
			entries, err := codec.Unpack(b)
			for _, e := range entries {
				k, parseErr := ring.ParseName(e.Name)
				Must(t, parseErr)
				if e.Object.Lives(time.Now(), false) {
					keys = append(keys, k.Key)
				}
			}
			return err
		}), f.Close()))
	}
	slices.Sort(keys)
	return keys
}
