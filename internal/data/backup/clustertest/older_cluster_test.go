package clustertest

import (
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

func TestRestoreWarnsOfDeletesThatItCannotRepeat(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1, nodetest.TwoPartitions, nodetest.FastReaping)
		for _, key := range nodetest.NumberedKeys("k", 10) {
			nodes[0].Put(key, "v")
		}
		rollBack := env.Snapshot(nodes, 0)
		nodes[0].Delete("k0")
		env.AwaitReaped(nodes, "k0")
		dir, _ := nodes[0].BackUp("newer", "")
		isWarned := func() bool {
			err := nodes[0].BackupJob().Restore(t.Context(), dir)
			nodetest.Must(t, nodetest.UnlessFinished(err))
			return err != nil && strings.Contains(err.Error(), "restore into a new cluster")
		}
		if isWarned() {
			t.Error("the restore warned although the cluster has seen the delete")
		}
		nodes[0].Stop()
		rollBack("")
		env.Restart(nodes, 0)
		env.AwaitInSync(nodes)
		if nodes[0].Get("k0", "v"); !isWarned() {
			t.Error("the restore silently kept the deleted key")
		}
	})
}
