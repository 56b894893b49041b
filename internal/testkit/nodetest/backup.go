package nodetest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/ring"
)

// BackupJob returns a job that backs up or restores through this node.
func (m *Node) BackupJob() *backupjob.Job {
	return &backupjob.Job{
		HTTP: m.Env.HTTP, Endpoints: []string{m.Self().HTTP}, RetryFor: 10 * time.Second,
		Notify: func(text string) { m.Env.T.Log(text) }, OnKey: func(backup.Outcome, string) error { return nil },
	}
}

// BackUp saves a backup in a directory with the given name. If since is the directory of an earlier
// backup, the new backup is incremental.
func (m *Node) BackUp(name, since string) (dir string, _ backupjob.Progress) {
	m.Env.T.Helper()
	dir = filepath.Join(m.Env.Dir, name)
	j := m.BackupJob()
	if err := j.Backup(m.Env.T.Context(), dir, since); err != nil {
		m.Env.T.Fatal(err)
	}
	return dir, j.Progress()
}

// RestoreFrom restores a backup, and checks the counts of outcomes unless counts is empty.
func (m *Node) RestoreFrom(path string, o backup.Options, counts string) {
	m.Env.T.Helper()
	j := m.BackupJob()
	j.Bucket, j.Revive, j.DryRun, j.Fast = o.Bucket, o.Revive, o.DryRun, o.Fast
	err := j.Restore(m.Env.T.Context(), path)
	if got := fmt.Sprint(j.Progress().Counts); err != nil || counts != "" && got != "map["+counts+"]" {
		m.Env.T.Fatalf("restore with %+v: %s, %v; want %s", o, got, err, counts)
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
