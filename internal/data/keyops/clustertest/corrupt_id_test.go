package clustertest

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/storage"
	"cartwheel/storage/storagetest"
)

// No operator can name a stored id, so a corrupt one must need no repair by hand. If it had no other replica, the node reports a loss.
func TestCorruptStoredIDNeedsNoOperator(t *testing.T) {
	longtest.Heavy(t)
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(size, nodetest.TwoPartitions)
				nodes[0].Want(204, "PUT", staged.V1Key, "1", staged.UnnumberedAttempt(1)...)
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
				m.AwaitText(staged.V1Key, "1")
			})
		})
	}
}

// The removal reads the corrupt record too. If that read started the next removal, a full disk with slow reads would cause an endless loop.
func TestCorruptStoredIDOnAFullDiskCausesNoLoop(t *testing.T) {
	longtest.Heavy(t)
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		const diskBytes = 1 << 40

		nodes := env.StartCluster(1, nodetest.TwoPartitions, disks.Attach(t, diskBytes))
		disk := disks[nodes[0].Config.Name]
		nodes[0].Want(204, "PUT", staged.V1Key, "1", staged.UnnumberedAttempt(1)...)
		time.Sleep(time.Second) // The node marks the id as applied.

		nodes[0].Stop()
		count, err := storagetest.CorruptRecords(filepath.Join(nodes[0].Config.DataDir, "objects"), "/ids")
		if err != nil || count != 1 {
			t.Fatalf("%d records are corrupt: %v", count, err)
		}

		var corruptKey atomic.Pointer[storage.Key]
		nodes[0].Config.Storage.Observers = []storage.Observer{{RecordCorrupt: func(k storage.Key) { corruptKey.Store(&k) }}}
		env.Restart(nodes, 0)
		m := nodes[0]

		disk.Store(0)
		env.Await("read-only mode", m.IsReadOnly)
		m.Want(503, "PUT", staged.V1Key, "1", staged.UnnumberedAttempt(1)...)
		time.Sleep(time.Second)

		before := m.Store.Stats().Drops
		if _, err := m.Store.Get(*corruptKey.Load()); !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("the read of the corrupt record returns %v", err)
		}
		time.Sleep(10 * time.Millisecond)
		if removals := m.Store.Stats().Drops - before; removals != 1 {
			t.Fatalf("one read has started %d removals", removals)
		}

		disk.Store(diskBytes)
		env.Await("the end of read-only mode", func() bool { return !m.IsReadOnly() })
		m.Want(200, "POST", "/v1/cluster/scrub", "")
		time.Sleep(5 * time.Minute)
		nodetest.WantContains(t, m.Want(200, "GET", "/metrics", ""), "\ncartwheel_scrub_unrepaired 0\n")
	})
}
