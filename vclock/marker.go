package vclock

import (
	"cmp"
	"hash/crc32"
	"slices"
)

// A request may be applied twice, because the coordinator tried another replica after a timeout, or
// because the client retried on another node. The two siblings have different dots, so the context
// of a client that read one of them does not cover the other.
//
// A clock therefore also contains request markers. A marker is an entry that records that the
// replica has seen a request. If an object has a request's marker but no sibling from that request,
// then the request's value was replaced, whichever dot it arrives with. Markers are part of the
// clock in both objects and contexts, and older nodes keep them like any other entry.
//
// For example, n1 is unresponsive, so the write "milk" is also sent to n2. It gets the dots A1 and
// B1, with the same request id. A client reads B1 from n2 and replaces it with "bread". The
// client's context covers B1 and has the request's marker. When n1 comes back with A1, the marker
// shows that A1 was replaced too.
//
// A marker's run is a hash of the request id, and its epoch is markEpoch, which no process reaches.
// Its counter has four fields:
//
//	bit 63         set if the request may have been a retry, so that another dot may exist
//	bit 62         set with bit 63 if the request was certainly a retry; older nodes take it for a part of the time
//	bits 61 to 20  the time of the write that stored the marker, in Unix milliseconds
//	bits 19 to 0   a checksum of the request's content
const (
	markEpoch    = 1 << 48
	markSumBits  = 20
	markSumMask  = 1<<markSumBits - 1
	markUnstored = 1 << markSumBits // the time (1 ms) of a marker that no write has stored yet
	markTimeMask = markCertain - 1 - markSumMask
	markCertain  = 1 << 62
	markRepeated = 1 << 63
)

// These limits bound the request markers in a clock, which take 20 to 27 bytes each. A clock keeps
// at most maxMarks markers each of certain retries, of possible retries and of other requests. Older
// requests are known only by their dots.
//
// A request that is not known to be a retry gets its marker only when its value is replaced. That
// marker covers a duplicate that was in flight undetected, and such a duplicate shows up soon. Of
// these markers a clock therefore keeps only those of the last maxMarkedWrites writes. A write
// usually stores one marker, but may replace many values at once.
//
// All replicas drop the same markers, so their clocks stay equal.
const (
	maxMarks        = 64
	maxMarkedWrites = 16
)

// IsMark reports whether the clock entry is a request marker, as opposed to the counter of an
// actor.
func (d Dot) IsMark() bool { return d.Actor.Epoch == markEpoch }

// markerActor returns the actor under which a clock stores the request's marker. Its run is the
// 64-bit FNV-1a hash of the id, and is never 0.
func (id RequestID) markerActor() Actor {
	h := uint64(14695981039346656037)
	for _, b := range id {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return Actor{Run: max(h, 1), Epoch: markEpoch}
}

// contentChecksum returns the 20-bit checksum that a request marker stores. It covers only the
// content that the client sent, so every replica computes the same checksum for a request.
func (s *Sibling) contentChecksum() uint64 {
	if s.stub != nil {
		return s.stub.checksum
	}
	kind := byte(0)
	if s.Deleted {
		kind = 1
	}
	sum := crc32.Update(0, castagnoli, append([]byte{kind}, s.ContentType...))
	// The zero bytes separate names from values, so that "ab"+"c" differs from "a"+"bc".
	for _, p := range s.Meta {
		sum = crc32.Update(sum, castagnoli, []byte("\x00"+p.Name+"\x00"+p.Value))
	}
	return uint64(crc32.Update(sum, castagnoli, s.Value)) & markSumMask
}

// appendMarker appends the marker of the sibling's request to marks. It appends nothing if the
// sibling has no request id, because duplicates are recognised only by their id.
func (s *Sibling) appendMarker(marks Clock) Clock {
	if s.RequestID == (RequestID{}) {
		return marks
	}
	return append(marks, Dot{Actor: s.RequestID.markerActor(), Counter: markUnstored | s.contentChecksum()})
}

// Unmarked returns c without request markers, which is the form of clock that version 0.1.0
// produces.
func (c Clock) Unmarked() Clock {
	if !slices.ContainsFunc(c, Dot.IsMark) {
		return c
	}
	actors := make(Clock, 0, 3) // A busy key has many more markers than actors.
	for _, d := range c {
		if !d.IsMark() {
			actors = append(actors, d)
		}
	}
	return actors
}

// withMarkers returns c with the given request markers added. A marker that c already has is left
// unchanged.
func (c Clock) withMarkers(marks Clock) Clock {
	for _, m := range marks {
		if c.Get(m.Actor) == 0 {
			c = c.Join(Clock{m})
		}
	}
	return c
}

// stampMarkers returns c with the write time t in all markers that have not been stored yet. If an
// existing marker is not older than t, because wall clocks differ, it uses a time just after that
// marker. The times let nodes that were partitioned agree on which markers are the oldest.
func (c Clock) stampMarkers(t Time) Clock {
	// The time must be at least 2 ms, because 1 ms means that a marker has not been stored yet.
	stamp, hasUnstored := max(uint64(t>>counterBits)<<markSumBits&markTimeMask, 2*markUnstored), false
	for _, d := range c {
		switch {
		case !d.IsMark():
		case d.Counter&markTimeMask == markUnstored:
			hasUnstored = true
		default:
			// Stay after the newest marker even if this node's wall clock is behind, because the
			// times must reflect the order in which writes replaced each other.
			stamp = max(stamp, d.Counter&markTimeMask+markUnstored)
		}
	}
	if !hasUnstored {
		return c
	}
	c = slices.Clone(c)
	for i, d := range c {
		if d.IsMark() && d.Counter&markTimeMask == markUnstored {
			c[i].Counter = d.Counter&^markTimeMask | stamp
		}
	}
	return c
}

// hasMarker reports whether the clock has the marker of the request. Many clocks have no markers,
// so it checks for any marker before it hashes the id.
func (c Clock) hasMarker(id RequestID) bool {
	return id != RequestID{} && slices.ContainsFunc(c, Dot.IsMark) && c.Get(id.markerActor()) > 0
}

// Replaces reports whether a write with the context c replaces the sibling, because c covers its
// dot or has its request's marker.
func (c Clock) Replaces(s *Sibling) bool { return c.Covers(s.Dot) || c.hasMarker(s.RequestID) }

// trimMarkers returns c without the oldest request markers that exceed maxMarks or maxMarkedWrites.
// A marker that survives in the union of two clocks also survives in its own clock, so the order in
// which replicas merge does not affect the result.
func (c Clock) trimMarkers() Clock {
	marks := 0
	for i := range c {
		if c[i].IsMark() {
			marks++
		}
	}
	// This many markers cannot exceed either limit.
	if marks <= maxMarkedWrites {
		return c
	}
	sorted := slices.DeleteFunc(slices.Clone(c), func(d Dot) bool { return !d.IsMark() })
	slices.SortFunc(sorted, func(d, e Dot) int { // Sort the newest markers first.
		return cmp.Or(cmp.Compare(e.Counter%markCertain, d.Counter%markCertain), d.Actor.Compare(e.Actor))
	})
	var old []Dot
	var repeated [2]int // the possible and the certain retries
	var others, writes int
	last := uint64(0)
	for _, d := range sorted {
		if n := &repeated[d.Counter/markCertain%2]; d.Counter&markRepeated != 0 {
			if *n++; *n > maxMarks {
				old = append(old, d)
			}
			continue
		}
		// The markers of one write have the same time and are adjacent here, so each change of the
		// time starts an older write.
		if time := d.Counter & markTimeMask; time != last {
			last = time
			writes++
		}
		if others++; others > maxMarks || writes > maxMarkedWrites {
			old = append(old, d)
		}
	}
	if old == nil {
		return c
	}
	return slices.DeleteFunc(slices.Clone(c), func(d Dot) bool { return slices.Contains(old, d) })
}

// Context returns the causal context for the next write of a client that has read the object. It is
// the clock plus a request marker for each sibling, so that the write replaces those values under
// every dot that they may have.
func (o Object) Context() Clock {
	var marks Clock
	for i := range o.Siblings {
		marks = o.Siblings[i].appendMarker(marks)
	}
	return o.Clock.withMarkers(marks)
}

// Replaced reports whether the object shows that the request's value was replaced: the clock has
// the request's marker, and no sibling has its id. The marker alone is not enough, because a
// retried request has one from the start.
func (o Object) Replaced(id RequestID) bool { return o.Clock.hasMarker(id) && !o.HasRequest(id) }

// WasRetried reports whether the object remembers an attempt of the request that was flagged by [Write.Repeated].
func (o Object) WasRetried(id RequestID) bool {
	return id != RequestID{} && o.Clock.Get(id.markerActor())&markRepeated != 0
}

// MarksRetry reports whether c is the context of a write with this id that was flagged by [Write.Retried].
func (c Clock) MarksRetry(id RequestID) bool { return c.Get(id.markerActor())&markCertain != 0 }

// Repeated returns w flagged as a retry of a request that another node may already have applied. It
// adds the request's own marker to the context, so that [Record.Put] replaces a sibling from an
// earlier attempt, whatever its dot.
func (w Write) Repeated() Write { return w.withOwnMarker(markRepeated) }

// Retried is like Repeated for a request that is certainly a retry. Possible retries do not displace its marker.
func (w Write) Retried() Write { return w.withOwnMarker(markRepeated | markCertain) }

func (w Write) withOwnMarker(flags uint64) Write {
	s := w.toSibling()
	marks := s.appendMarker(nil)
	for i := range marks {
		marks[i].Counter |= flags
	}
	w.Context = w.Context.withMarkers(marks)
	return w
}

// BriefContext returns a context that replaces nothing, and records that the request with this idempotency key need not
// be remembered once its value has expired. It has the marker of the id without its prefix.
func (id RequestID) BriefContext() Clock {
	clear(id[:len(idempotencyKeyPrefix)])
	return Clock{{Actor: id.markerActor(), Counter: markUnstored}}
}

// IsBrief reports whether the request was written with its BriefContext.
func (o Object) IsBrief(id RequestID) bool { return o.Clock.Get(id.BriefContext()[0].Actor) > 0 }

// RemembersWritesSince reports whether the object shows the request id of each plain write in its history that was stored at
// or after the given time, in Unix milliseconds. A marker is dropped only when maxMarkedWrites newer markers remain.
func (o Object) RemembersWritesSince(since int64) bool {
	newer := 0
	for _, d := range o.Clock {
		stamp := int64(d.Counter & markTimeMask >> markSumBits)
		if d.IsMark() && stamp >= since {
			newer++
		}
	}
	return newer < maxMarkedWrites
}
