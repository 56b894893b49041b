// Package rebalance reports how far the local node has come in a membership change: whether its old
// requests have finished, whether it has copied its new partitions, and whether it has handed off the
// data that it no longer owns. Package membership collects these reports from all members, and
// decides when the change moves to its next stage.
package rebalance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"cartwheel/antientropy"
	"cartwheel/internal/base/humanize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/ring"
	"cartwheel/storage"
)

// Config connects a [Reporter] to the node. All fields are required.
type Config struct {
	View        func() *cluster.View // returns nil before the ring is known
	Store       *storage.Store
	AntiEntropy *antientropy.Manager
	// OpenIncidents returns a digest of the data-loss incidents that are not repaired yet.
	OpenIncidents func() uint64
	// Drained reports whether all requests that started under an older ring version have finished.
	Drained func(version uint64) bool
	// Retire moves the clients of a member that has left to other members, and reports whether the
	// node has stopped serving them. That must happen before the member is removed, because the other
	// members then reject its requests. Retire is called repeatedly, and must not wait for clients.
	Retire func() bool
}

// Reporter describes the local node's part in a membership change. It is safe for concurrent use.
type Reporter struct {
	cfg            Config
	flushedVersion atomic.Uint64 // the latest ring version for which the store's queue was flushed
}

// NewReporter returns a Reporter, which has no goroutine and needs no closing.
func NewReporter(cfg Config) *Reporter { return &Reporter{cfg: cfg} }

// Report returns this node's progress under a ring version. allDrained says that every member has
// finished the requests that started under older versions. Report may block to flush the store, and
// it retires a member that has left and has no data to hand off.
func (r *Reporter) Report(version uint64, allDrained bool) membership.Report {
	v := r.cfg.View()
	if v == nil {
		return membership.Report{WaitReason: "it has no ring yet"}
	}
	disk := DiskUsage(r.cfg.Store)
	report := membership.Report{Version: v.Ring.Version(), Disk: &disk, NVals: v.Placement, Incidents: r.cfg.OpenIncidents()}
	if report.Version != version {
		report.WaitReason = fmt.Sprintf("it still has ring version %d", report.Version)
		return report
	}
	if err := r.flushIfDrained(version); err != nil {
		report.WaitReason = err.Error()
		return report
	}
	report.Drained, report.JoinerHints = true, r.countAwaitedHints(v.Ring)
	partitionsLeft := 0
	if allDrained {
		partitionsLeft = r.cfg.AntiEntropy.PartitionsToCopy(version)
	}
	pendingFloor := ""
	if allDrained && partitionsLeft == 0 {
		pendingFloor = r.cfg.AntiEntropy.PendingFloor(version)
	}
	report.Copied = allDrained && partitionsLeft == 0 && pendingFloor == ""
	pendingHandoff := r.describePendingHandoff(v)
	if allDrained && pendingHandoff == "" && hasLeft(v) && !r.cfg.Retire() {
		pendingHandoff = "it is waiting for its clients to move to other members"
	}
	// Until all members have drained, a member that has left can still receive a late hint.
	report.Clean = allDrained && pendingHandoff == ""
	switch {
	case partitionsLeft > 0:
		report.WaitReason, report.RemainingKeys = r.describePendingCopy(v)
	case pendingFloor != "":
		report.WaitReason = pendingFloor
	case !allDrained:
		report.WaitReason = "other members still have requests in flight that started before the change"
	default:
		report.WaitReason = pendingHandoff
	}
	if pendingHandoff != "" && hasLeft(v) && hasKeysWithoutOwner(v) {
		// The change is final, and those keys get new owners only in the next change, which waits for this member.
		report.WaitReason += "; it cannot hand over keys whose owners were all force-removed, so when this number stops falling, " +
			`discard its outdated copies with "cartwheel cluster remove ` + v.Ring.Members()[v.Self].Name + ` --force"`
	}
	if partitionsLeft > 0 || pendingHandoff != "" {
		if err := r.cfg.Store.Failed(); err != nil {
			report.WaitReason += "; its store has failed: " + err.Error()
		} else if err := r.cfg.Store.Fenced(); err != nil {
			report.WaitReason += "; it is in read-only mode: " + err.Error()
		}
	}
	return report
}

var errInFlight = errors.New("requests that started before the last ring change are still in flight")

// flushIfDrained returns errInFlight while requests from an older ring version are in flight.
// Afterwards it flushes the store's queue, once per version.
func (r *Reporter) flushIfDrained(version uint64) error {
	if !r.cfg.Drained(version) {
		return errInFlight
	}
	// Writes that peers sent under the older ring may still be queued. Members that this ring version
	// has removed send no reports, so only this node knows about their writes.
	if r.flushedVersion.Load() < version {
		if err := r.cfg.Store.AwaitWrites(); err != nil {
			return fmt.Errorf("could not flush its pending writes: %w", err)
		}
		r.flushedVersion.Store(version)
	}
	return nil
}

// countAwaitedHints counts the hints on this node that the change must deliver before it ends.
func (r *Reporter) countAwaitedHints(current *ring.Ring) (count int64) {
	for _, h := range r.cfg.Store.Hints() {
		if i, isMember := current.Index(h.Owner); isMember && current.AwaitsHintsFor(i) {
			count += h.Count
		}
	}
	return count
}

// describePendingCopy describes the data that this node must still copy before it can own its new
// partitions, and returns the estimated number of keys.
func (r *Reporter) describePendingCopy(v *cluster.View) (text string, keys int64) {
	pending := r.cfg.AntiEntropy.Copying()
	var sources []string
	for _, m := range v.Ring.Members() {
		if slices.Contains(pending.From, m.UUID) {
			sources = append(sources, m.Name)
		}
	}
	return fmt.Sprintf("it is copying %s from %s, with about %s left",
		humanize.Plural(int64(pending.Partitions), "partition"), strings.Join(sources, ", "), humanize.Plural(pending.Keys, "key")), pending.Keys
}

// describePendingHandoff describes the data that this node must still transfer to other members, or
// returns "" if there is none. Hints count only if this node has left the cluster.
func (r *Reporter) describePendingHandoff(v *cluster.View) string {
	misplaced, counted := r.cfg.AntiEntropy.MisplacedRecords()
	var records, hints int64
	for _, partition := range misplaced {
		records += partition.Keys
	}
	if hasLeft(v) {
		for _, h := range r.cfg.Store.Hints() {
			hints += h.Count
		}
	}
	switch {
	case records > 0:
		return fmt.Sprintf("it is transferring %s to the owners", humanize.Plural(records, "misplaced record"))
	case hints > 0:
		return fmt.Sprintf("it has %s left to deliver", humanize.Plural(hints, "hint"))
	case !counted:
		return "the node is still scanning its store for records that it has to hand off"
	}
	return ""
}

// hasKeysWithoutOwner reports whether all owners of some partition are force-removed, for any n_val in use.
func hasKeysWithoutOwner(v *cluster.View) bool {
	for p := range v.Ring.Partitions() {
		if slices.ContainsFunc(v.Levels, func(n int) bool { return len(v.Ring.Holders(uint16(p), n)) == 0 }) {
			return true
		}
	}
	return false
}

// hasLeft reports whether this node has left the cluster, and so owns no partitions.
func hasLeft(v *cluster.View) bool {
	return v.Self >= 0 && v.Ring.Members()[v.Self].Status == ring.StatusLeft
}
