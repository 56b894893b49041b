package clustertest

import (
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/node"
)

// Two members can keep writing without the restored properties. The repeat has nothing left to change, and must still say so.
func TestRestoreIsIncompleteUntilItsPropertiesAreConfirmed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "kept", `{"ttl":60}`)
		unchanged, _ := m.BackUp("unchanged", "")
		m.SetProps(http.StatusNoContent, "reset", `{"pr":1}`)
		changed, _ := m.BackUp("changed", "")
		m.Want(http.StatusNoContent, "DELETE", "/buckets/reset/props", "")
		revive := func(dir string) error {
			j := m.BackupJob()
			j.Revive = true
			return j.Restore(t.Context(), dir)
		}

		env.CutApart(nodes[:3], nodes[3:])
		nodetest.Must(t, revive(unchanged))
		for range 2 {
			nodetest.WantErrorWith(t, revive(changed), "properties are not in force")
		}

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		nodetest.Must(t, revive(changed))
	})
}

func TestRestoreCountsExpiredValuesSeparately(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.Put("permanent", "v")
		m.SetProps(http.StatusNoContent, "short", `{"ttl":60}`)
		m.Want(http.StatusNoContent, "PUT", "/buckets/short/keys/k", "v", nodetest.AsText...)
		dir, _ := m.BackUp("backup", "")
		time.Sleep(2 * time.Minute)

		spare := env.Start(env.Config("spare", 9, 1))
		env.AwaitSettled(spare)
		spare.RestoreFrom(dir, backup.Options{}, "expired:1 restored:1")
	})
}

func TestRestoreNoticesALossWhileItRuns(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		w := &world{env: env, nodes: env.StartCluster(1)}
		w.nodes[0].Put("k", "v")
		dir, _ := w.nodes[0].BackUp("backup", "")

		j, lose := w.nodes[0].BackupJob(), sync.OnceFunc(w.loseAllStores)
		j.Notify = func(string) { lose() }
		nodetest.WantErrorWith(t, j.Restore(t.Context(), dir), "data loss during the restore")
	})
}

// The times are simulated.
func TestRestoreThatOnlyComparesIsNotThrottled(t *testing.T) {
	const keys, rate = 3000, 100
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.Pace = throttle.Config{Floor: rate, Ceiling: rate} })
		env.AwaitSettled(nodes...)

		var took [2]time.Duration
		for i := range took {
			start := time.Now()
			nodetest.Must(t, nodes[0].BackupJob().RestoreStream(t.Context(), backupOf(t, keys)))
			took[i] = time.Since(start)
			time.Sleep(time.Minute)
		}
		if took[1] > took[0]/20 {
			t.Errorf("the restore took %v, and its repeat %v", took[0], took[1])
		}
	})
}

func TestOnlyARealBucketWithOneReplicaFailsABackupWhileAMemberIsDown(t *testing.T) {
	for bucket, wantError := range map[string]bool{"bench-throwaway-0123abcd-n1": false, "real": true} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3)
			nodes[0].SetProps(http.StatusNoContent, bucket, `{"n_val":1}`)
			nodes[0].Put("k", "v")
			env.AwaitInSync(nodes)
			nodes[2].Stop()
			env.AwaitDown(nodes[:2], nodes[2])

			j := nodes[0].BackupJob()
			err := j.Backup(t.Context(), filepath.Join(env.Dir, "backup"), "")
			if (err != nil) != wantError || err == nil && j.Progress().Counts[backupjob.Objects] != 1 {
				t.Errorf("%s: the backup has ended with %v and %v", bucket, err, j.Progress().Counts)
			}
		})
	}
}
