package node_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

func TestWiringOfMembershipChanges(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		cfg := given[membership.ReconfigConfig](m)
		doc := m.View().Ring.Document()
		m.Env.Await("the peer's ring version", func() bool { return cfg.AnnouncedVersion(peer.Self().UUID) == doc.Version })
		wantSame(t, "the members for the transport", given[transport.Config](m).Members(), 2)
		wantSame(t, "the reported release", cfg.Progress(doc.Version, false).Release, cluster.ThisRelease)

		wantSame(t, "zoned quorums by default", cfg.HasZonedQuorums(), false)
		m.SetProps(http.StatusNoContent, "zoned", `{"w":"local_quorum"}`)
		wantSame(t, "zoned quorums", cfg.HasZonedQuorums(), true)

		m.SetProps(http.StatusNoContent, "single", `{"n_val":1}`)
		risk, err := cfg.RemovalRisk(doc, []string{peer.Self().UUID})
		nodetest.Must(t, err)
		wantSame(t, "removing the only replica is a risk", risk != "", true)
	}, func(c *node.Config) { c.Zone = "a" })
}

func TestWiringOfTheMerkleTrees(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		partition := m.StorageKey("k").Partition
		for name, rootHash := range fieldsOfType[func(uint16, int) (uint64, bool)](m) {
			before, _ := rootHash(partition, 3)
			m.Put("k", name)
			after, isKnown := rootHash(partition, 3)
			wantSame(t, name+" follows a write", isKnown && after != before, true)
		}

		m.Recovery.MarkRecovering(partition)
		m.Env.Await("the end of the recovery to be saved", func() bool { return !hasSavedRecovery(t, m) })

		peer.Stop()
		time.Sleep(5 * time.Second)
		comparedSince := given[feed.Config](m).Replicas.ComparedSince()
		wantSame(t, "the feed takes the replicas for compared", time.Since(comparedSince) < 5*time.Second, false)
	})
}

func TestWiringOfReaping(t *testing.T) {
	runPair(t, func(t *testing.T, m, _ *nodetest.Node) {
		m.Put("k", "v")
		m.Delete("k")
		m.Env.Await("the tombstone to be reaped", func() bool { return m.Reaping().Reaped > 0 })

		k := m.StorageKey("k")
		epochOf := given[backup.Config](m).ReapEpoch
		wantSame(t, "the epoch of the reaped partition", epochOf(k.Partition), m.ReapEpochs.Latest())
		wantSame(t, "the epoch for a range read", given[scan.Config](m).ReapEpoch(k.Partition), m.ReapEpochs.Latest())
		wantSame(t, "the epoch of the other partition", epochOf(1-k.Partition), 0)

		item := cluster.Item{Name: k.Name, Object: nodetest.NewObject(1, 1, false)}
		nodetest.Must(t, given[reap.Config](m).Quarantine([]cluster.Item{item}))
		saved := nodetest.SavedKeys(t, filepath.Join(m.Config.DataDir, recovery.QuarantineDir))
		wantSame(t, "the quarantined keys", strings.Join(saved, " "), "k")
	}, nodetest.FastReaping)
}

// A node's actors must not continue while its clock is behind the reap epoch.
func TestWiringComparesTheClockWithTheReapEpoch(t *testing.T) {
	clocks := nodetest.ClockOffsets{}
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		m.Put("k", "v")
		m.Delete("k")
		m.Env.AwaitReaped([]*nodetest.Node{m, peer}, "k")
		firstRun := given[storage.Config](m).Run

		m = restartAlone(m)
		wantSame(t, "the continued run", given[status.Config](m).ContinuedRun(), firstRun)

		m.Env.AwaitInSync([]*nodetest.Node{m, peer})
		m.Stop()
		clocks.Set(-time.Hour, m, peer)
		m = restartAlone(m)
		wantSame(t, "the continued run with an early clock", given[status.Config](m).ContinuedRun(), 0)
	}, clocks.Attach, nodetest.FastReaping)
}
