package node

import (
	"sync/atomic"
	"time"

	"cartwheel/antientropy"
	"cartwheel/hintedhandoff"
	"cartwheel/httpapi"
	"cartwheel/internal/cluster"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/cleanup"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/repair/transfer"
)

// repair holds the background components that keep the replicas in sync. No request waits for them.
// They use each other only through the interfaces that they declare.
type repair struct {
	throttle     *throttle.Throttle
	sender       *transfer.Sender
	receiver     *transfer.Receiver
	antiEntropy  *antientropy.Keeper
	scrubber     *antientropy.ScrubService
	handoff      *hintedhandoff.Handoff
	cleanup      *cleanup.Handover
	cleanupPeers *cleanup.PeerService
	recovery     *recovery.Guard

	reaper     *reap.Reaper
	reapCounts *reap.Census
	reapEpochs *reap.Ledger
	// grace tracks all operations that hold objects in memory, so that reaping and revalidation can
	// wait for them.
	grace cluster.Grace
	// drops counts the deletions of hints and misplaced records that have started. The reaper
	// compares it over time to detect records that moved between nodes.
	drops atomic.Uint64
}

// Repair returns the status of this node's anti-entropy, hinted handoff, recovery and misplaced
// records.
func (n *Node) Repair() httpapi.Repair {
	st := n.repair.antiEntropy.Status()
	r := httpapi.Repair{
		Rebuilding: st.Rebuilding, Exchanges: len(st.Active),
		Rate: n.repair.throttle.Rate(), Yielding: n.repair.throttle.Yielding(),
	}
	r.Unsure = n.unavailablePartitions()
	stats := n.repair.antiEntropy.Stats()
	r.Mended = int64(stats.RepairedHere+stats.RepairedThere) + int64(n.repair.handoff.Stats().Delivered)
	misplaced := n.repair.cleanup.Status()
	r.Strays = httpapi.Strays{Records: misplaced.Records, Waiting: misplaced.Waiting}
	for _, h := range n.repair.handoff.Status() {
		r.Hints = append(r.Hints, httpapi.Hints{Owner: h.Owner, Count: h.Hints, Bytes: h.Bytes, Error: h.LastError})
	}
	r.Verified, r.Dirty = status.GroupVerified(st.Verified, time.Now()), status.GroupDirty(st.Dirty)
	return r
}

// unavailablePartitions returns the partitions that are recovering or stale, in ascending order.
func (n *Node) unavailablePartitions() []uint16 {
	v := n.view.Load()
	if v == nil {
		return nil
	}
	return n.repair.recovery.UnavailablePartitions(v.Ring.Partitions())
}

// Whole reports whether this node is in sync, which means that it knows of nothing left to repair:
//
//   - It stores no hints and no misplaced records.
//   - None of its partitions is recovering, needs repair, or is rebuilding its Merkle tree.
//   - Anti-entropy has verified each partition with each other owner since a member last went down
//     or came back. Until then, a replica may lack a write for which there is no hint.
//
// In addition, all members must have been in sync at some time since one of them last lost data.
func (n *Node) Whole() bool { return n.isLocallyInSync() && len(n.losses.Open()) == 0 }

// isLocallyInSync is like Whole, but ignores open data-loss incidents.
func (n *Node) isLocallyInSync() bool {
	r := n.Repair()
	if _, counted := n.repair.antiEntropy.Strays(); !counted {
		return false
	}
	return len(r.Hints)+len(r.Dirty)+len(r.Unsure)+r.Rebuilding+countUnverified(r) == 0 && r.Strays.Records == 0
}
