package sim

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/tools/backupjob"
)

// This file has the episodes with backups and with copies of data directories.

// snapshot is a copy of a stopped member's data directory.
type snapshot struct {
	machine   int
	uuid, dir string
}

func (r *recovery) newJob() *backupjob.Job {
	j := &backupjob.Job{HTTP: r.c.http, RetryFor: 30 * time.Second, Note: func(string) {}, Listed: func(backup.Outcome, string) error { return nil }}
	j.Endpoints = []string{r.c.machines[r.runningMember()].host + ":80"}
	return j
}

func (r *recovery) backUp() (dir string, err error) {
	dir = filepath.Join(r.c.disks, r.newName("backup"))
	return dir, r.newJob().Backup(context.Background(), dir, "")
}

func (r *recovery) mustBackUp() {
	dir, err := r.backUp()
	if err != nil {
		r.c.t.Errorf("back up: %v", err)
		return
	}
	r.backups = append(r.backups, dir)
}

func (r *recovery) restore(dir string, revive bool) {
	j := r.newJob()
	j.Revive, j.Fast = revive, true
	if err := j.Restore(context.Background(), dir); err != nil {
		r.c.t.Errorf("restore %s: %v", dir, err)
	}
	r.log("restored %s, revive: %v: %v", filepath.Base(dir), revive, j.Progress().Counts)
}

// restoreOldBackup restores into a cluster that has lost nothing. That must change nothing.
func (r *recovery) restoreOldBackup() {
	r.during(r.mustBackUp)
	r.work(2 * time.Second)
	r.expireAndReap(r.runningMember())
	if len(r.backups) > 0 {
		r.during(func() { r.restore(r.backups[r.rng.IntN(len(r.backups))], false) })
	}
}

// dropBucket drops a bucket between a backup and its restore. The keys have to stay deleted.
func (r *recovery) dropBucket() {
	r.mustBackUp()
	r.dropSomeBucket()
	time.Sleep(time.Duration(r.rng.IntN(6)) * time.Second) // the tombstones may or may not be reaped
	if len(r.backups) > 0 {
		r.restore(r.backups[len(r.backups)-1], false)
	}
}

// dropSomeBucket drops one of the clients' buckets. No client may have written since the last call of verify.
func (r *recovery) dropSomeBucket() {
	bucket := []string{plainBucket, otherBucket}[r.rng.IntN(2)]
	var deletes []*entry
	for key, values := range r.ledger.base {
		if key.Bucket == bucket {
			deletes = append(deletes, r.ledger.begin(key, "", values))
		}
	}
	if status, text := r.c.request(r.runningMember(), "DELETE", "/buckets/"+bucket+"?confirm="+bucket, ""); status != http.StatusOK {
		r.c.t.Errorf("drop %s: %s", bucket, text)
	}
	for _, e := range deletes {
		r.ledger.acknowledge(e, false)
	}
}

// recoverFromLoss follows the manual: restore the last backup, and acknowledge the reports. Older backups and
// snapshots are then discarded, because they could undo what the ledger takes as the new starting point.
func (r *recovery) recoverFromLoss(reports []dataloss.Incident) (now contents, ok bool) {
	if len(reports) > 0 {
		if _, err := r.backUp(); !errors.Is(err, backup.ErrDataLoss) {
			r.c.t.Errorf("a backup after %v returns %v", reports, err)
		}
	}
	if len(r.backups) > 0 {
		r.restore(r.backups[len(r.backups)-1], r.rng.IntN(2) == 0)
	}
	r.backups, r.snapshots = nil, nil
	var ids []string
	for _, i := range reports {
		ids = append(ids, i.ID)
	}
	if body, err := json.Marshal(map[string]any{"ids": ids}); err != nil {
		r.c.t.Error(err)
	} else if len(ids) > 0 {
		if status, text := r.c.request(r.runningMember(), "POST", "/cluster/data-loss/acknowledge", string(body)); status != http.StatusNoContent {
			r.c.t.Errorf("acknowledge the loss: %s", text)
		}
	}
	if now, ok = r.converge(); ok && len(r.reports()) > 0 {
		r.c.t.Errorf("after the acknowledgement, the cluster still reports %v", r.reports())
	}
	return now, ok
}

// copyDirectories stops members, copies their directories and starts them again.
func (r *recovery) copyDirectories(machines ...int) (copies []snapshot) {
	for _, i := range machines {
		n, _ := r.c.running(i)
		copies = append(copies, snapshot{i, n.Self().UUID, filepath.Join(r.c.disks, r.newName("snapshot"))})
		r.c.halt(i)
	}
	for _, s := range copies {
		if err := os.CopyFS(s.dir, os.DirFS(r.c.machines[s.machine].dir)); err != nil {
			r.c.t.Errorf("copy a data directory: %v", err)
		}
		r.c.start(s.machine)
	}
	return copies
}

// keepSnapshot takes a snapshot of a random member for a later episode.
func (r *recovery) keepSnapshot() snapshot {
	r.snapshots = append(r.snapshots, r.copyDirectories(r.runningMember())...)
	r.converge()
	return r.snapshots[len(r.snapshots)-1]
}

// putBack replaces the directory of a stopped member by a copy of a snapshot.
func (r *recovery) putBack(s snapshot) {
	dir := filepath.Join(r.c.disks, r.newName("restored"))
	err := os.CopyFS(dir, os.DirFS(s.dir))
	if err == nil {
		err = r.c.replaceDir(r.c.machines[s.machine], dir, true)
	}
	if err != nil {
		r.c.t.Errorf("put a snapshot back: %v", err)
	}
}

// oldDirectory puts back a snapshot of one member, usually from before the cluster has grown. The member
// may run alone for a while, and clients reach it meanwhile.
func (r *recovery) oldDirectory() {
	usable := slices.DeleteFunc(slices.Clone(r.snapshots), func(s snapshot) bool {
		n, _ := r.c.running(s.machine)
		return n == nil || n.Self().UUID != s.uuid
	})
	if len(usable) == 0 || len(r.c.up()) == 1 {
		usable = []snapshot{r.keepSnapshot()}
		if len(r.c.up()) == 1 || r.rng.IntN(2) == 0 {
			r.grow()
		}
	}
	r.work(2 * time.Second)
	if r.rng.IntN(2) == 0 {
		r.expireAndReap(r.runningMember())
	}
	if !r.verify() {
		return
	}
	s, alone := usable[r.rng.IntN(len(usable))], r.rng.IntN(3) > 0
	n, _ := r.c.running(s.machine)
	r.c.mu.Lock()
	r.c.minRing = n.View().Ring.Version()
	r.c.mu.Unlock()
	r.log("%s gets %s, and starts alone: %v", r.c.machines[s.machine].name, filepath.Base(s.dir), alone)
	r.c.halt(s.machine)
	r.putBack(s)
	r.mayReport = r.hasOnlyCopies()
	if alone {
		r.isolate(s.machine)
	}
	r.during(func() {
		r.c.start(s.machine)
		if time.Sleep(3 * time.Second); alone {
			r.expireAndReap(s.machine)
		}
		r.c.net.HealAll()
		time.Sleep(3 * time.Second)
	})
}

// rollBackAndRestore puts back snapshots of all members, which no member can notice, and then restores
// a newer backup. Other keys are reaped in between.
func (r *recovery) rollBackAndRestore() {
	older, copies := r.ledger.base, r.copyDirectories(r.c.up()...)
	r.work(3 * time.Second)
	if !r.verify() {
		return
	}
	saved := r.ledger.base
	r.backups, r.snapshots = nil, nil
	if r.mustBackUp(); len(r.backups) == 0 {
		return
	}
	r.c.close()
	for _, s := range copies {
		r.putBack(s)
		r.c.start(s.machine)
	}
	if _, ok := r.converge(); !ok {
		return
	}
	r.expireAndReap(r.runningMember())
	r.restore(r.backups[0], false)
	now, ok := r.converge()
	for key, values := range saved {
		if ok && len(older[key]) > 0 && r.ledger.descends(values, older[key]) && !slices.Equal(now[key], values) {
			r.c.t.Errorf("%s/%s: the restore has left %q, and the backup has the newer %q", key.Bucket, key.Key, now[key], values)
		}
	}
	r.restore(r.backups[0], true)
	now, ok = r.converge()
	for key := range saved {
		if ok && len(now[key]) == 0 {
			r.c.t.Errorf("%s/%s: the key is missing after a restore with revive", key.Bucket, key.Key)
		}
	}
	r.backups = nil
	r.ledger.rebase(now, true)
}
