package clustertest

import (
	"fmt"
	"io"
	"path/filepath"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/storage/storagetest"
)

// No operator can name a stored id, so a corrupt one must need no repair by hand. If it had no other replica, the node reports a loss.
func TestCorruptStoredIDNeedsNoOperator(t *testing.T) {
	longtest.Heavy(t)
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(size, nodetest.TwoPartitions)
				nodes[0].Want(204, "PUT", v1Key, "1", unnumberedAttempt(1)...)
				time.Sleep(time.Second) // All owners get the id.

				nodes[0].Stop()
				count, err := storagetest.CorruptRecords(filepath.Join(nodes[0].Config.DataDir, "objects"), "/ids")
				if err != nil || count != 1 {
					t.Fatalf("%d records are corrupt: %v", count, err)
				}
				env.Restart(nodes, 0)
				env.AwaitSettled(nodes...)

				m := nodes[0]
				m.Want(200, "POST", "/v1/cluster/scrub", "")
				env.Await("the scrub to find the record", func() bool { return m.Store.Stats().Corrupt > 0 })
				time.Sleep(5 * time.Minute)
				nodetest.WantContains(t, m.Want(200, "GET", "/metrics", ""), "\ncartwheel_scrub_unrepaired 0\n")

				if size == 1 {
					m.WantLoss("found corrupt data on its disk")
					m.AcknowledgeAll()
				}
				nodetest.WantNoLoss(t, nodes...)
				if records := len(nodetest.MergedObjects(m)); records != min(size, 2) {
					t.Errorf("the node has %d records", records) // The other owners restore the id.
				}
				nodetest.Must(t, m.BackupJob().BackupStream(t.Context(), io.Discard))
				m.AwaitText(v1Key, "1")
			})
		})
	}
}
