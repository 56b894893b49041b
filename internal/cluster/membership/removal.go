package membership

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/ring"
)

// removalFile stores a removal. Only a node that a split has removed has this file.
const removalFile = "removed.json"

// removal records that members have split off from one part of a cluster, and have force-removed the rest of that part.
// Polls spread the record among the removed members.
type removal struct {
	// Part is the part that was left behind. A survivor that is late to adopt the split may receive the record too, and
	// must ignore it once it has the new ring.
	Part string   `json:"Part"`
	By   []string `json:"By"` // UUIDs of the members that have shown the other part's ring
}

// isRemovedBySplit reports whether doc belongs to another part of the cluster of own, and has removed the node self.
func isRemovedBySplit(own, doc *ring.Document, self string) bool {
	return doc.Cluster == own.Cluster && isSplit(*own, *doc) && IsRemoved(doc, self)
}

// removers returns the members of r.By that own has not removed in turn. Two parts that have removed each other
// therefore both keep serving.
func (r removal) removers(own *ring.Document) (members []ring.Member) {
	if len(r.By) == 0 || own == nil || r.Part != own.Part() {
		return nil
	}
	for _, m := range own.Members {
		if !m.Dead && slices.Contains(r.By, m.UUID) {
			members = append(members, m)
		}
	}
	return members
}

// mergedWith returns the union of the entries of both records that apply to own.
func (r removal) mergedWith(other removal, own *ring.Document) removal {
	var uuids []string
	for _, m := range slices.Concat(r.removers(own), other.removers(own)) {
		uuids = append(uuids, m.UUID)
	}
	slices.Sort(uuids)
	return removal{Part: own.Part(), By: slices.Compact(uuids)}
}

// removalState holds a node's removal record.
type removalState struct {
	current atomic.Pointer[removal] // nil if no split has removed the node
	mu      sync.Mutex              // serializes updates, and guards unsaved
	unsaved bool
}

// loadRemoval reads the removal record, if there is one.
func (c *Chain) loadRemoval() error {
	r, err := loadFile(c.store, removalFile, "record of this node's removal", decodeJSON[removal])
	c.removal.current.Store(r)
	return err
}

// knownRemoval returns the removal record, which is normally empty.
func (c *Chain) knownRemoval() removal {
	if r := c.removal.current.Load(); r != nil {
		return *r
	}
	return removal{}
}

// RemovedBy returns the sorted names of the members that are known to have force-removed this node in a split, and that
// the current ring has not removed in turn. While there are any, the node must refuse clients. RemovedBy does not block.
func (c *Chain) RemovedBy() (names []string) {
	for _, m := range c.knownRemoval().removers(c.Document()) {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return names
}

// mergeRemoval adds the entries of r to the removal record, and saves the record. The entries take effect even if the
// save fails, and the next call then tries again.
func (c *Chain) mergeRemoval(r removal, log *slog.Logger) {
	s := &c.removal
	s.mu.Lock()
	defer s.mu.Unlock()
	own, known := c.Document(), c.knownRemoval()
	if merged := known.mergedWith(r, own); len(merged.By) > len(known.removers(own)) {
		s.current.Store(&merged)
		s.unsaved = true
		log.Error(`other members have force-removed this node and form a separate cluster, so this node refuses clients; run "cartwheel status"`,
			"members", c.RemovedBy())
	}
	if !s.unsaved {
		return
	}
	err := c.store.Save(removalFile, mustMarshal(c.knownRemoval()))
	if s.unsaved = err != nil; s.unsaved {
		log.Warn("could not save the record of this node's removal; will retry", "err", err)
	}
}

// checkForRemoval records the removal of the node self if doc proves it. doc is the ring in the hello response of from.
func (c *Chain) checkForRemoval(self string, from nodeInfo, doc *ring.Document, log *slog.Logger) {
	switch own := c.Document(); {
	case own == nil || !isRemovedBySplit(own, doc, self):
	case IsRemoved(own, from.Self.UUID):
		log.Error("two parts of the cluster have force-removed each other, and both serve clients; "+
			"back up one part, stop it, and restore the backup into the other part", "other", from.Self.Name)
	default:
		c.mergeRemoval(removal{Part: own.Part(), By: []string{from.Self.UUID}}, log)
	}
}
