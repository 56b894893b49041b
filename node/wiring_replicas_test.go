package node_test

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cartwheel/antientropy"
	"cartwheel/gossip"
	"cartwheel/hintedhandoff"
	"cartwheel/httpapi"
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/base/fsync"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/cleanup"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/repair/transfer"
	"cartwheel/internal/repair/witness"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// makeStale makes the hints and the given partitions stale until release is called.
func makeStale(m *nodetest.Node, partitions ...uint16) (release func()) {
	m.ReapEpochs.RecordStoreEpoch(1)
	m.ReapEpochs.Observe(1)
	hold := m.Grace.Hold() // The hold keeps revalidation from finishing.

	for _, o := range given[storage.Config](m).Observers {
		if o.Reverted != nil {
			o.Reverted(partitions, false)
		}
	}
	return hold.Release
}

// replicaState says what is wrong with a node's data for the key "k".
type replicaState struct {
	hasStaleHints, isStale bool
	hasLostData, isCopying bool
}

// wantReplicaState checks that each component draws the right conclusion from the state.
func wantReplicaState(t *testing.T, m, peer *nodetest.Node, s replicaState) {
	t.Helper()
	k := m.StorageKey("k")
	p := k.Partition
	reaper := given[reap.Config](m).Local
	changes := given[feed.Config](m).Replicas
	owner := peer.Self().UUID
	wantAll := func(what string, want bool, results map[string]bool) {
		t.Helper()
		for name, got := range results {
			wantSame(t, what+" for "+name, got, want)
		}
	}

	isRecovering := s.hasLostData || s.isCopying
	wantSame(t, "recovering for the reaper", reaper.IsRecovering(p), isRecovering)
	wantSame(t, "stale for the reaper", reaper.CheckPartition(p) != nil, s.isStale)
	wantSame(t, "MayHaveLostPromises", given[cas.Config](m).MayHaveLostPromises(), s.hasStaleHints || s.hasLostData)

	wantAll("unavailable", s.isStale || isRecovering, map[string]bool{
		"reads":          readLocally(m, k, "") != nil,
		"backups":        given[backup.Config](m).IsUnavailable(p),
		"list pages":     given[scan.ServerConfig](m).IsUnavailable(p),
		"replica states": given[*scan.Surveyor](m).IsUnavailable(p),
		"cleanup":        slices.Contains(given[*cleanup.PeerService](m).UnavailablePartitions(), p),
		"the feed":       changes.IsAnyUnavailable(),
		"the status":     slices.Contains(given[status.Config](m).Repair().Unsure, p),
	})
	wantAll("may have lost data", s.isStale || s.hasLostData, map[string]bool{
		"votes":    given[storage.Config](m).MayHaveLostData(p),
		"the feed": changes.MayHaveLostData(p),
	})
	wantAll("stale hints", s.hasStaleHints, map[string]bool{
		"reads":      readLocally(m, k, owner) != nil,
		"the reaper": reaper.CheckStore() != nil,
		"the feed":   changes.IfCurrent(func() error { return nil }) != nil,
		"lists":      given[scan.ServerConfig](m).Store.Walk(owner, func(scan.Walker) error { return nil }) != nil,

		"handoff": awaitMerge(given[hintedhandoff.Config](m).Merge, k, vclock.Object{}) != nil,
	})
}

// readLocally reads a record, or the hint for an owner, as a coordinator does.
func readLocally(m *nodetest.Node, k storage.Key, owner string) error {
	done := make(chan error, 1)
	m.View().Local.Read(quorum.Read{
		Target: quorum.Target{Name: k.Name, Partition: k.Partition, N: 3, Ring: m.View().Ring.Version(), For: owner},
		Owners: []string{owner},
		Budget: time.Second,
		Done:   func(r quorum.ReadReply) { done <- r.Err },
	})
	return <-done
}

func awaitMerge(merge recovery.MergeFunc, k storage.Key, o vclock.Object) error {
	done := make(chan error, 1)
	merge(k.Partition, k.Name, o, func(err error) { done <- err })
	return <-done
}

func TestWiringOfAStaleReplica(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		m.Put("k", "v")
		wantReplicaState(t, m, peer, replicaState{})

		defer makeStale(m)()
		wantReplicaState(t, m, peer, replicaState{hasStaleHints: true})

		defer makeStale(m, m.StorageKey("k").Partition)()
		wantReplicaState(t, m, peer, replicaState{hasStaleHints: true, isStale: true})

		peer.Stop()
		wantSame(t, "the store after a restart", restartAlone(m).Recovery.CheckStore(), reap.ErrStale)
	})
}

func TestWiringOfARecoveringReplica(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		putLinearizable(m)
		m.Put("k", "v")
		peer.Stop()

		given[reap.Config](m).Local.MarkRecovering(m.StorageKey("k").Partition)
		wantSame(t, "the recovery is on disk", hasSavedRecovery(t, m), true)
		wantReplicaState(t, m, peer, replicaState{hasLostData: true})
	})
}

func putLinearizable(m *nodetest.Node) {
	m.Want(http.StatusNoContent, "PUT", "/types/consistent/buckets/b/keys/k", "v", "Content-Type", "text/plain")
}

// hasSavedRecovery reports whether any partition would be recovering after a crash.
func hasSavedRecovery(t *testing.T, m *nodetest.Node) bool {
	saved, err := datadir.LoadJSON[struct {
		All        bool
		Partitions []uint16
	}](m.Dir, recovery.StateFile)
	if !errors.Is(err, fs.ErrNotExist) {
		nodetest.Must(t, err)
	}
	return saved.All || len(saved.Partitions) > 0
}

// A new owner serves no reads yet, but votes, and logs hints for the change feed.
func TestWiringOfACopyingReplica(t *testing.T) {
	runPair(t, func(t *testing.T, m, _ *nodetest.Node) {
		m.SetProps(http.StatusNoContent, "b", `{"changes":"24h"}`)
		for _, key := range append(nodetest.NumberedKeys("k", 8), "k") {
			m.Put(key, "v")
		}
		nodetest.Must(t, given[httpapi.Config](m).Changes.Steer(t.Context(), func(p *httpapi.Pace) { p.Paused = true }))

		joiner := m.Env.StartJoiner("n3", 3, nodetest.TwoPartitions)
		m.Env.Await("the copying to start", func() bool {
			return joiner.Ready() == nil && joiner.View().Ring.Stage() == ring.StageCopying && joiner.Recovery.IsRecovering(0)
		})
		m.Env.AwaitUp(m, joiner)
		wantReplicaState(t, joiner, m, replicaState{isCopying: true})

		o := nodetest.NewObject(1, 1, false)
		nodetest.Must(t, awaitMerge(given[antientropy.Config](joiner).Store.Merge, m.StorageKey("copy"), o))
		nodetest.Must(t, awaitMerge(given[hintedhandoff.Config](joiner).Merge, m.StorageKey("own hint"), o))
		nodetest.PauseRepair([]*nodetest.Node{m}, false)
		nodetest.Must(t, sendingTo(joiner, given[hintedhandoff.Config](m).Sender, "sent hint")(t.Context()))

		for key, want := range map[string]bool{"copy": false, "own hint": true, "sent hint": true} {
			wantSame(t, "the change log has the "+key, isLogged(t, joiner, key), want)
		}
	})
}

// isLogged reports whether the node's change log of bucket b has an entry for the key.
func isLogged(t *testing.T, m *nodetest.Node, key string) (found bool) {
	name := m.StorageKey(key).Name
	scope := ring.Key{Bucket: "b"}.Name()
	log, _, _ := m.Store.ChangeLog(scope)
	nodetest.Must(t, m.Store.ReadChanges(scope, log, 0, func(c storage.LoggedChange) bool {
		found = c.Name == name
		return !found
	}))
	return found
}

// The reaper must notice a record that moves between two nodes while it asks them.
func TestWiringCountsHandedOffRecords(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		peer.Stop()
		k := m.StorageKey("k")
		o := nodetest.NewObject(1, 1, false)
		owner := peer.Self().UUID
		m.MergeLocally("k", "", o)
		m.MergeLocally("k", owner, o)

		hinted, _ := given[*scan.Surveyor](m).HintedReplicas()
		wantSame(t, "the hints for a range read", slices.Equal(hinted, []storage.HintedReplica{{Owner: owner, Partition: k.Partition}}), true)

		dropped := make(chan bool, 2)
		done := func(ok bool, err error) { dropped <- ok && err == nil }
		given[hintedhandoff.Config](m).Store.Drop(owner, k.Partition, k.Name, o.Digest(), done)
		given[cleanup.Config](m).Store.Drop(k.Partition, k.Name, o.Digest(), done)
		for range 2 {
			wantSame(t, "the record was dropped", <-dropped, true)
		}

		_, drops := given[reap.Config](m).Local.CheckMisplaced()
		wantSame(t, "the drops that the reaper sees", drops, 2)
	})
}

func TestWiringTellsAFullDiskFromAFailedStore(t *testing.T) {
	var free atomic.Int64
	var isBroken atomic.Bool
	free.Store(1 << 40)

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions, func(c *node.Config) {
			c.Storage.FreeBytes = free.Load
			c.Storage.Commit = func(commit func() error) error {
				if isBroken.Load() {
					return syscall.EIO
				}
				return commit()
			}
		})[0]
		wantState := func(isFull, hasFailed bool) {
			t.Helper()
			wantSame(t, "read-only for anti-entropy", given[antientropy.Config](m).Fenced() != nil, isFull || hasFailed)
			wantSame(t, "read-only for gossip", given[gossip.Config](m).StorageDown(), isFull || hasFailed)
			wantSame(t, "full for anti-entropy", given[antientropy.Config](m).LowOnSpace(), isFull)
			wantSame(t, "full for the witness", given[witness.Config](m).LowOnSpace(), isFull)
			wantSame(t, "not ready", given[status.Config](m).Ready() != nil, hasFailed)
			wantSame(t, "removed", given[httpapi.Config](m).CheckRemoved(), nil)
		}
		wantState(false, false)

		free.Store(1 << 20)
		env.Await("a full disk", m.IsReadOnly)
		wantState(true, false)

		free.Store(1 << 40)
		env.Await("free space", func() bool { return !m.IsReadOnly() })
		isBroken.Store(true)
		m.Want(http.StatusServiceUnavailable, "PUT", "/buckets/b/keys/k", "v", "Content-Type", "text/plain")
		wantState(false, true)
	})
}

func TestWiringPromisesOnlyWhatIsSynced(t *testing.T) {
	for durability, isSynced := range map[storage.Durability]bool{storage.Fsync: true, storage.OS: false} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			m := env.StartCluster(1, nodetest.TwoPartitions, func(c *node.Config) { c.Durability = durability })[0]
			var hasSynced atomic.Bool
			defer fsync.Observe(func(f *os.File) error {
				if filepath.Ext(f.Name()) == ".mem" {
					hasSynced.Store(true)
				}
				return nil
			})()

			k := m.StorageKey("k")
			replies := make(chan quorum.WriteReply, 1)
			m.View().Local.Merge(quorum.Merge{
				Target: quorum.Target{Name: k.Name, Partition: k.Partition},
				Object: nodetest.NewObject(1, 1, false),
				Done:   func(r quorum.WriteReply) { replies <- r },
			})
			wantSame(t, "a write counts as durable", (<-replies).Durable, isSynced)
			wantSame(t, "a write is synced", hasSynced.Swap(false), isSynced)

			var position witness.Position
			if isSynced {
				position = witness.Position{Run: given[storage.Config](m).Run, Commit: m.Store.LastCommit()}
			}
			wantSame(t, "the position for witnesses", given[witness.Config](m).Position(), position)

			for name, merge := range map[string]recovery.MergeFunc{
				"hint":     given[hintedhandoff.Config](m).Merge,
				"repair":   given[antientropy.Config](m).Store.Merge,
				"transfer": given[transfer.ReceiverConfig](m).Store.Merge,
			} {
				nodetest.Must(t, awaitMerge(merge, m.StorageKey(name), nodetest.NewObject(1, 1, false)))
				wantSame(t, "a "+name+" is synced", hasSynced.Swap(false), true)
			}
		})
	}
}
