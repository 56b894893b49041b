package node_test

import (
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/base/fsync"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/data/props"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/rebalance"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/repair/witness"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
)

// lossReaction is what a node has done by the time that a component's report returns.
type lossReaction struct {
	savesRecovery, reportsLoss, resetsDerived, isStale bool
}

// reportingCorruption returns a function that calls the store's observers of corruption.
func reportingCorruption(report func(storage.Observer, storage.Key)) func(*nodetest.Node) {
	return func(m *nodetest.Node) {
		for _, o := range given[storage.Config](m).Observers {
			if o.StoreCorrupt != nil {
				report(o, m.StorageKey("k"))
			}
		}
	}
}

func TestWiringReactsToEveryReportOfALoss(t *testing.T) {
	rollback := lossReaction{savesRecovery: true, reportsLoss: true, resetsDerived: true}
	corruption := lossReaction{savesRecovery: true, reportsLoss: true}
	onlyReport := lossReaction{reportsLoss: true}

	for name, test := range map[string]struct {
		report func(*nodetest.Node)
		want   lossReaction
	}{
		"lost commits":    {func(m *nodetest.Node) { given[witness.Config](m).RolledBack() }, rollback},
		"forgotten start": {func(m *nodetest.Node) { given[dataloss.Config](m).RolledBack() }, rollback},
		"missed reaping":  {func(m *nodetest.Node) { given[reap.Config](m).Local.ReportRollback() }, rollback},
		"stale votes":     {func(m *nodetest.Node) { given[witness.Config](m).StaleVotes() }, onlyReport},
		"lost hints":      {func(m *nodetest.Node) { given[reap.Config](m).Local.ReportLostHints(1) }, onlyReport},

		"missed rings": {func(m *nodetest.Node) {
			nodetest.Must(m.Env.T, m.Bootstrapper.Chain().BeforeSkip(m.View().Ring.Document()))
		}, lossReaction{savesRecovery: true, reportsLoss: true, resetsDerived: true, isStale: true}},

		"corrupt store":  {reportingCorruption(func(o storage.Observer, _ storage.Key) { o.StoreCorrupt("") }), corruption},
		"corrupt table":  {reportingCorruption(func(o storage.Observer, _ storage.Key) { o.StoreCorrupt("1.sst") }), corruption},
		"corrupt record": {reportingCorruption(func(o storage.Observer, k storage.Key) { o.RecordCorrupt(k) }), corruption},
		"corrupt hint":   {reportingCorruption(func(o storage.Observer, k storage.Key) { o.HintCorrupt(k.Name) }), onlyReport},
		"corrupt promise": {
			reportingCorruption(func(o storage.Observer, _ storage.Key) { o.MetadataCorrupt() }), lossReaction{savesRecovery: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
				putLinearizable(m)
				peer.Stop() // The recovery cannot finish without the other owner.
				wasReset := watchForReset(t)

				test.report(m)
				got := lossReaction{
					savesRecovery: hasSavedRecovery(t, m),
					reportsLoss:   len(m.Losses.Open())+len(m.DataLoss()) > 0,
					resetsDerived: wasReset.Load(),
					isStale:       m.Recovery.CheckStore() != nil,
				}
				if got != test.want {
					t.Errorf("got %+v, want %+v", got, test.want)
				}
				wantSame(t, "the incidents for rebalancing", given[rebalance.Config](m).OpenIncidents(), m.Losses.OpenDigest())
			})
		})
	}
}

// watchForReset returns a flag that is set when a store records that it must rebuild its indexes
// and change logs.
func watchForReset(t *testing.T) *atomic.Bool {
	wasReset := new(atomic.Bool)
	t.Cleanup(fsync.Observe(func(f *os.File) error {
		if _, err := os.Stat(filepath.Join(f.Name(), "RESET-DERIVED")); err == nil {
			wasReset.Store(true)
		}
		return nil
	}))
	return wasReset
}

func TestWiringReactsToALossAtTheStart(t *testing.T) {
	runPair(t, func(t *testing.T, m, _ *nodetest.Node) {
		wantSame(t, "the feed knows of a loss", given[feed.Config](m).StoreWasLost, false)
		m.Stop()
		m.WipeObjects()
		wasReset := watchForReset(t)

		m = restartAlone(m)
		wantSame(t, "the feed knows of a loss", given[feed.Config](m).StoreWasLost, true)
		wantSame(t, "the derived data was reset", wasReset.Load(), true)
	})
}

func TestWiringClosesIncidentsOnlyWhenAllMembersAreInSync(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		isInSync := given[dataloss.Config](m).InSync
		wantSame(t, "a healthy cluster is in sync", isInSync(t.Context()), true)

		nodetest.PauseRepair([]*nodetest.Node{peer}, true)
		peer.MergeLocally("k", m.Self().UUID, nodetest.NewObject(1, 1, false))
		wantSame(t, "in sync although the peer has a hint", isInSync(t.Context()), false)
		wantSame(t, "in sync despite a local hint", given[dataloss.Config](peer).InSync(t.Context()), false)
	})
}

// A crash leaves no checksums, so each of these files must be listed as soon as it is saved.
func TestWiringNoticesLostMetadataAfterACrash(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		m.SetProps(http.StatusNoContent, "b", `{"r":1}`)
		nodetest.Must(t, m.Props.Table().Checkpoint())
		m.SetProps(http.StatusNoContent, "b", `{"r":2}`)
		peer.Stop()
		m.Recovery.MarkRecovering(0)
		synctest.Wait()

		crashed := filepath.Join(m.Env.Dir, "crashed")
		nodetest.CopyDir(t, m.Config.DataDir, crashed)
		lost := []string{props.SnapshotFile, props.LogFile, recovery.StateFile, node.LossFile}
		for _, name := range append(lost, membership.RingFile) {
			nodetest.Must(t, os.Remove(filepath.Join(crashed, name)))
		}

		dir, err := datadir.Open(crashed)
		nodetest.Must(t, err)
		defer dir.Close()
		inventory, err := datadir.OpenInventory(dir, given[datadir.InventoryConfig](m))
		nodetest.Must(t, err)

		for _, name := range lost {
			wantSame(t, name+" is known to be lost", inventory.WasLost(name), true)
		}
		_, err = dir.Load(membership.RingFile)
		wantSame(t, "the error of the restored ring", err, nil)
	})
}

// Without its file, a node must not conclude that nothing was ever reaped.
func TestWiringTakesALostReapEpochFromTheStore(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		nodetest.Must(t, m.Store.RaiseReapNumber(7))

		m = restartAlone(m)
		wantSame(t, "the epoch for a restore", given[backup.Config](m).ReapEpoch(0), 7)
	})
}

// The reaper needs the promises of all owners, while the feed must work with a majority.
func TestWiringOfPaxosRounds(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		env.AwaitSettled(nodes...)
		m := nodes[0]
		putLinearizable(m)
		key := ring.Key{Type: ring.BuiltInConsistentType, Bucket: "b", Key: "k"}
		settle := given[reap.Config](m).Settle
		nodetest.Must(t, settle(t.Context(), key.Name()))

		nodes[2].Stop()
		env.AwaitDown(nodes[:2], nodes[2])
		wantSame(t, "a stopped member is alive", given[membership.ReconfigConfig](m).Alive(nodes[2].Self().UUID), false)
		wantSame(t, "the reaper's round fails", settle(t.Context(), key.Name()) != nil, true)
		wantSame(t, "the error of the feed's round", given[feed.Config](m).Decide(t.Context(), key, time.Minute), nil)
	})
}
