package clustertest

import (
	"net/http"
	"slices"
	"testing"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// Three of four owners are a majority, and one of two is enough to read a zone.
func TestRestoreNeedsAMajorityInEachZone(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, _, _ := startPerZone(env, 2, 2, 2)
		m := nodes[0]
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?w=all", "v", nodetest.AsText...)
		dir, _ := m.BackUp("backup", "")
		m.RestoreFrom(dir, backup.Options{}, "unchanged:1")
		nodes[3].Stop()
		env.AwaitDown(nodes[:3], nodes[3])
		nodetest.WantErrorWith(t, m.BackupJob().Restore(t.Context(), dir), "have stored the objects: member n4")
	})
}

func TestIncrementalBackupAcrossChangesOfN(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, east, west := startPerZone(env, 2, 1, 2)
		dir, _ := east[0].BackUp("full", "")
		keys := nodetest.NumberedKeys("k", 2)
		for i, body := range []string{`{"n_per_zone":2}`, `{"n":1,"force":true}`} {
			putIndexed(west[0], keys[i])
			change(env, nodes, body)
			next, progress := east[0].BackUp(keys[i], dir)
			if saved := nodetest.SavedKeys(t, next); !slices.Equal(saved, keys[:i+1]) || progress.Reused != 1 {
				t.Errorf("after %s, the backup has the keys %q and reuses %d of 2 partitions", body, saved, progress.Reused)
			}
			dir = next
		}
	})
}
