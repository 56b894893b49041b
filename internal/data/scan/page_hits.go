package scan

import (
	"time"

	"cartwheel/ring"
)

// HitPage is a page of an index that this node is building. Package index walks the entries, and
// the page decides which of them it covers and when it is full.
type HitPage struct {
	Target IndexTarget
	Terms  Terms
	From   string    // the lowest position
	Now    time.Time // decides which values have expired

	builder    *pageBuilder
	ring       *ring.Ring
	partitions PartitionSet
	next       string
}

func (p *pageBuilder) findHits(r *ring.Ring, find func(*HitPage) error) (response, error) {
	req := p.req
	page := &HitPage{
		Target: req.indexTarget(), Terms: req.terms, From: max(req.from, req.start), Now: time.UnixMilli(req.scanTime),
		builder: p, ring: r, partitions: setOf(req.partitions),
	}
	if err := find(page); err != nil {
		return response{}, err
	}

	if page.next == "" {
		return p.finish(response{finished: len(req.partitions)}), nil
	}
	return p.finish(response{from: page.next}), nil
}

// Reach must be called for each entry, in order. It returns false if the page ends before that entry.
// isPast tells from the disk's waits whether a time has passed.
func (h *HitPage) Reach(position string, isPast func(time.Time) bool) bool {
	p := h.builder

	// The page rarely reads the clock, but a single match or a few reads can take as long as a page.
	isOverdue := h.Terms.Regex != "" && !time.Now().Before(p.deadline) || isPast(p.active.start.Add(slowPageTime))
	if p.recordsRead > 0 && (isOverdue || p.isFull()) {
		h.next = position
		return false
	}

	p.recordsRead++
	return true
}

// Covers returns the partition of a record, and reports whether the page has that partition.
func (h *HitPage) Covers(name string) (partition uint16, isCovered bool) {
	partition = h.ring.Partition(name)
	return partition, h.partitions.Has(partition)
}

// Room returns how many further hits the page can take, or 0 if there is no such limit.
func (h *HitPage) Room() int { return max(0, h.builder.req.maxNames-int(h.builder.count)) }

// NoteDiskWait tells the node that the page is waiting for the disk.
func (h *HitPage) NoteDiskWait() {
	h.builder.active.noteDiskWait()
	h.builder.active.noteProgress()
}

// Add adds the hit at the position that the page has just reached.
func (h *HitPage) Add(position string, hit ReportedHit) {
	p := h.builder
	p.mem.found = hit.append(p.mem.found[:0])
	p.add([]byte(position), p.mem.found)
}
