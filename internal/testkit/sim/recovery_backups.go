package sim

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/backupjob"
)

// This file has the recovery scenarios that use backups or snapshots of data directories.

// snapshot is a copy of a stopped member's data directory.
type snapshot struct {
	machine   int
	uuid, dir string
	wasAlone  bool // the cluster had no other member
}

// newBackupJob returns a job that backs up or restores through the given machine.
func (r *recovery) newBackupJob(machine int) *backupjob.Job {
	j := nodetest.NewBackupJob(r.c.t, r.c.http, r.c.machines[machine].host+":80")
	j.RetryFor, j.Notify = 30*time.Second, func(string) {}
	return j
}

// backUp writes a backup of the cluster to a new directory.
func (r *recovery) backUp() (dir string, err error) {
	dir = filepath.Join(r.c.dataRoot, r.newName("backup"))
	return dir, nodetest.UnlessFinished(r.newBackupJob(r.runningMember()).Backup(context.Background(), dir, ""))
}

// mustBackUp writes a backup, appends it to r.backups, and returns its directory. It fails the test if the backup fails.
func (r *recovery) mustBackUp() string {
	dir, err := r.backUp()
	if err != nil {
		r.c.t.Errorf("back up: %v", err)
	} else {
		r.backups = append(r.backups, dir)
	}
	return dir
}

// restoreBackup restores the backup in dir without throttling. With revive, it also brings back
// keys that were deleted after the backup. It fails the test if the restore fails. It returns the
// outcomes of the keys that the restore has listed, by path.
func (r *recovery) restoreBackup(dir string, revive bool) map[string]backup.Outcome {
	j, listed := r.newBackupJob(r.runningMember()), map[string]backup.Outcome{}
	j.OnKey = func(o backup.Outcome, path string) error { listed[path] = o; return nil }
	if j.Revive, j.Fast = revive, true; revive {
		r.c.registers.exempt(exemptRevive)
	}
	if err := j.Restore(context.Background(), dir); nodetest.UnlessFinished(err) != nil {
		r.c.t.Errorf("restore %s: %v", dir, err)
	}
	r.log("restored %s (revive: %v): %v", filepath.Base(dir), revive, nodetest.Outcomes(j))
	return listed
}

// restoreOldBackup is the scenario that restores an old backup into a cluster that has lost
// nothing. The restore must not change any key.
func (r *recovery) restoreOldBackup() {
	r.runClientsDuring(func() { r.mustBackUp() })
	r.runClientsFor(2 * time.Second)
	r.expireAndReap(r.runningMember())
	if len(r.backups) > 0 {
		r.runClientsDuring(func() { r.restoreBackup(r.backups[r.rng.IntN(len(r.backups))], false) })
	}
}

// dropBucket is the scenario that drops a bucket between a backup and its restore. The bucket's
// keys must stay deleted.
func (r *recovery) dropBucket() {
	r.mustBackUp()
	r.dropSomeBucket()
	time.Sleep(time.Duration(r.rng.IntN(6)) * time.Second) // the tombstones may or may not be reaped
	if len(r.backups) > 0 {
		r.restoreBackup(r.backups[len(r.backups)-1], false)
	}
}

// dropSomeBucket drops one of the clients' buckets, and records the deletes in the model. It
// requires that no client has written since the last call of verifyScenario.
func (r *recovery) dropSomeBucket() {
	bucket := []string{plainBucket, otherBucket}[r.rng.IntN(2)]
	var deletes []*modelWrite
	for key, values := range r.model.base {
		if key.Bucket == bucket {
			deletes = append(deletes, r.model.recordWrite(key, "", values))
		}
	}
	if status, text := r.c.sendRequest(r.runningMember(), "DELETE", "/buckets/"+bucket+"?confirm="+bucket, ""); status != http.StatusOK {
		r.c.t.Errorf("drop %s: %s", bucket, text)
	}
	for _, e := range deletes {
		r.model.recordAck(e, false)
	}
}

// recoverFromLoss follows the manual's procedure after data loss: it restores the last backup, if
// any, and acknowledges the reports. It fails the test if a backup succeeds before the
// acknowledgement, or if a report remains after it. It also discards all backups and snapshots,
// because they could undo the model's new starting point. It returns the result of
// waitForConvergence.
func (r *recovery) recoverFromLoss(reports []dataloss.Incident) (current contents, ok bool) {
	if len(reports) > 0 {
		if _, err := r.backUp(); !errors.Is(err, backup.ErrDataLoss) {
			r.c.t.Errorf("a backup after the data loss %v returned %v, want ErrDataLoss", reports, err)
		}
	}
	if len(r.backups) > 0 {
		r.restoreBackup(r.backups[len(r.backups)-1], r.rng.IntN(2) == 0)
	}
	r.backups, r.snapshots = nil, nil
	r.acknowledge(reports)
	if current, ok = r.waitForConvergence(); ok && len(r.dataLossReports()) > 0 {
		r.c.t.Errorf("after the acknowledgement, the cluster still reports %v", r.dataLossReports())
	}
	return current, ok
}

// acknowledge acknowledges data-loss reports through a running member.
func (r *recovery) acknowledge(reports []dataloss.Incident) {
	if len(reports) > 0 {
		r.c.acknowledge(r.runningMember(), reports)
	}
}

// acknowledgeCertainLosses acknowledges the reports of lost replicas, which can keep the cluster from reaping.
func (c *Cluster) acknowledgeCertainLosses() {
	for _, i := range c.activeMachines() {
		n, _ := c.runningNode(i)
		if n == nil || n.Ready() != nil {
			continue
		}

		isUncertain := func(report dataloss.Incident) bool { return report.Risk.Severity != dataloss.Certain }
		if reports := slices.DeleteFunc(slices.Clone(n.DataLoss()), isUncertain); len(reports) > 0 {
			c.acknowledge(i, reports)
		}
	}
}

func (c *Cluster) acknowledge(via int, reports []dataloss.Incident) {
	status, text := c.sendRequest(via, "POST", "/cluster/data-loss/acknowledge", nodetest.AcknowledgeBody(reports))
	if status != http.StatusNoContent {
		c.t.Errorf("acknowledge the loss: %s", text)
	}
}

// snapshotMembers stops the given members, copies their data directories, and restarts them.
func (r *recovery) snapshotMembers(machines ...int) (snapshots []snapshot) {
	for _, i := range machines {
		n, _ := r.c.runningNode(i)
		snapshots = append(snapshots, snapshot{i, n.Self().UUID, filepath.Join(r.c.dataRoot, r.newName("snapshot")), len(r.c.activeMachines()) == 1})
		r.c.stopNode(i)
	}
	for _, s := range snapshots {
		if err := os.CopyFS(s.dir, os.DirFS(r.c.machines[s.machine].dir)); err != nil {
			r.c.t.Errorf("copy a data directory: %v", err)
		}
		r.c.startNode(s.machine)
	}
	return snapshots
}

// keepSnapshot takes a snapshot of a random member, keeps it for later scenarios, and waits for
// convergence.
func (r *recovery) keepSnapshot() snapshot {
	r.snapshots = append(r.snapshots, r.snapshotMembers(r.runningMember())...)
	r.waitForConvergence()
	return r.snapshots[len(r.snapshots)-1]
}

// restoreSnapshot replaces the data directory of a stopped member with a copy of its snapshot.
func (r *recovery) restoreSnapshot(s snapshot) {
	r.mirrors.recordLoss()
	r.c.wasRolledBack.Store(true)
	dir := filepath.Join(r.c.dataRoot, r.newName("restored"))
	err := os.CopyFS(dir, os.DirFS(s.dir))
	if err == nil {
		err = r.c.replaceDir(r.c.machines[s.machine], dir, true)
	}
	if err != nil {
		r.c.t.Errorf("restore a snapshot: %v", err)
	}
}

// rollBackOneMember is the scenario that restores an old snapshot of one member, usually from
// before the cluster grew. The member may be isolated from its peers for a while, during which
// clients still reach it.
func (r *recovery) rollBackOneMember() {
	usable := slices.DeleteFunc(slices.Clone(r.snapshots), func(s snapshot) bool {
		n, _ := r.c.runningNode(s.machine)
		return n == nil || n.Self().UUID != s.uuid
	})
	if len(usable) == 0 || len(r.c.activeMachines()) == 1 {
		usable = []snapshot{r.keepSnapshot()}
		if len(r.c.activeMachines()) == 1 || r.rng.IntN(2) == 0 {
			r.growCluster()
		}
	}
	r.runClientsFor(2 * time.Second)
	if r.rng.IntN(2) == 0 {
		r.expireAndReap(r.runningMember())
	}
	if !r.verifyScenario() {
		return
	}
	s, alone := usable[r.rng.IntN(len(usable))], r.rng.IntN(3) > 0
	n, _ := r.c.runningNode(s.machine)
	r.c.mu.Lock()
	r.c.minRingVersion = n.View().Ring.Version()
	r.c.mu.Unlock()
	r.log("roll %s back to %s (starts isolated: %v)", r.c.machines[s.machine].name, filepath.Base(s.dir), alone)
	r.c.stopNode(s.machine)
	r.restoreSnapshot(s)
	if r.c.plan.workload != Linearizable || s.wasAlone {
		r.c.registers.exempt(exemptOldDirectory)
	} else if err := wipeObjects(r.c.machines[s.machine].dir); err != nil { // as the manual advises for linearizable keys
		r.c.t.Errorf("delete the objects of a snapshot: %v", err)
	}
	r.typed.recordStaleStore()
	r.mayReportLoss = r.mayHaveSoleReplica()
	if alone {
		r.c.isolateMachines(s.machine)
	}
	r.runClientsDuring(func() {
		r.c.startNode(s.machine)
		if time.Sleep(3 * time.Second); alone {
			r.expireAndReap(s.machine)
		}
		r.c.net.HealAll()
		time.Sleep(3 * time.Second)
	})
}

// rollBackAndRestore is the scenario that restores snapshots of all members, which no member can
// detect, and then restores a newer backup. The cluster reaps other keys in between. The backup's
// newer values must replace the values of the snapshots.
func (r *recovery) rollBackAndRestore() {
	older, snapshots := r.model.base, r.snapshotMembers(r.c.activeMachines()...)
	r.runClientsFor(3 * time.Second)
	if !r.verifyScenario() {
		return
	}
	saved := r.model.base
	r.backups, r.snapshots = nil, nil
	if r.mustBackUp(); len(r.backups) == 0 {
		return
	}
	r.c.stopAllNodes()
	r.c.registers.exempt(exemptOldDirectory)
	for _, s := range snapshots {
		r.restoreSnapshot(s)
		r.c.startNode(s.machine)
	}
	if _, ok := r.waitForConvergence(); !ok {
		return
	}
	r.expireAndReap(r.runningMember())
	r.restoreBackup(r.backups[0], false)
	current, ok := r.waitForConvergence()
	for key, values := range saved {
		if ok && len(older[key]) > 0 && r.model.descendsFrom(values, older[key]) && !slices.Equal(current[key], values) {
			r.c.t.Errorf("%s/%s: the restore kept the old values %q, although the backup has the newer values %q",
				key.Bucket, key.Key, current[key], values)
		}
	}
	r.restoreBackup(r.backups[0], true)
	current, ok = r.waitForConvergence()
	for key := range saved {
		if ok && len(current[key]) == 0 {
			r.c.t.Errorf("%s/%s: the key is missing after a restore with revive", key.Bucket, key.Key)
		}
	}
	// The backup has every operation, so a key that was never deleted must be complete again. Any
	// other key may have returned with the value of the snapshots.
	for _, k := range r.typed.typedKeys {
		k.afterLoss = k.afterLoss || slices.ContainsFunc(k.requests, (*typedRequest).isDelete)
	}
	if ok {
		r.c.reportTypedViolations(r.typed, r.typed.checkTyped())
	}
	// A revived value is a new operation, which the contexts of earlier reads do not cover.
	for _, k := range r.typed.typedKeys {
		k.reads = nil
	}
	r.backups = nil
	r.model.rebase(current, true)
}
