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

// repair has the parts that bring copies to where they belong. No request waits for them. They know each other only
// through the interfaces that they declare.
type repair struct {
	throttle     *throttle.Throttle
	sender       *transfer.Sender
	receiver     *transfer.Receiver
	keeper       *antientropy.Keeper
	scrubber     *antientropy.ScrubService
	handoff      *hintedhandoff.Handoff
	strays       *cleanup.Handover
	cleanupPeers *cleanup.PeerService
	recovery     *recovery.Guard

	reaper *reap.Reaper
	census *reap.Census
	ledger *reap.Ledger
	grace  cluster.Grace // of all that keeps objects in memory
	passed atomic.Uint64 // hints and strays whose deletion was begun
}

// Repair returns what this node knows of copies that are not where they belong.
func (n *Node) Repair() httpapi.Repair {
	st := n.repair.keeper.Status()
	r := httpapi.Repair{
		Rebuilding: st.Rebuilding, Exchanges: len(st.Active),
		Rate: n.repair.throttle.Rate(), Yielding: n.repair.throttle.Yielding(),
	}
	r.Unsure = n.unavailablePartitions()
	mended := n.repair.keeper.Stats()
	r.Mended = int64(mended.RepairedHere+mended.RepairedThere) + int64(n.repair.handoff.Stats().Delivered)
	stray := n.repair.strays.Status()
	r.Strays = httpapi.Strays{Records: stray.Records, Waiting: stray.Waiting}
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

// Whole reports whether this node knows of nothing that is left to repair:
//
//   - it keeps no hints, and no records that others own;
//   - none of its partitions is unsure, dirty or being counted;
//   - each partition was compared with each other owner since a member last came or went. Until then a write may be
//     missing somewhere without a hint.
//
// In addition, all members must have been in sync since one of them last lost data.
func (n *Node) Whole() bool { return n.inSync() && len(n.losses.Open()) == 0 }

// inSync is Whole for this node alone.
func (n *Node) inSync() bool {
	r := n.Repair()
	if _, counted := n.repair.keeper.Strays(); !counted {
		return false
	}
	return len(r.Hints)+len(r.Dirty)+len(r.Unsure)+r.Rebuilding+uncompared(r) == 0 && r.Strays.Records == 0
}
