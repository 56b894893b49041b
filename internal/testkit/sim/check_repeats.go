package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// A repeat is an attempt of a forwarded write that follows an attempt with an unknown outcome. This file checks two rules:
//
//  1. A repeat gets a dot only after its node has read a majority of the owners, none of which had the write. This rule has no
//     exception, and applies even if no client notices the second dot.
//  2. A key ends with the right value. The only exception is the unavoidable one of docs/design/causality.md#cases-that-remain, and the replica calls
//     must show all of its conditions (see isBuriedDuplicate).
//
// The checker takes neither the status of a repeat nor an owner's ignorance on a node's word. It derives both from the calls.

const (
	ownerMajority     = ring.DefaultN/2 + 1
	rememberedRetries = 64 // by one key
)

// These counts show that the rules were put to the test.
const (
	countStored      = "repeats stored after a majority read"
	countRecognized  = "repeats recognized"
	countRemembered  = "repeats recognized from the node's own memory"
	countToldByOwner = "repeats recognized only from another owner's memory"
	countTwoDots     = "writes with two dots"
	countBuried      = "unavoidable: a key forgot one copy before it met the other"
)

// keyEvents holds the events of one key in the order of their starts.
type keyEvents []replicaEvent

// appliedAttempt is an attempt that has reached a store.
type appliedAttempt struct {
	replicaEvent
	sent int        // when the forwarding node made the attempt
	dot  vclock.Dot // zero if the store has recognized the write
}

func (a appliedAttempt) hasDot() bool { return a.dot != vclock.Dot{} }

// dotsOf returns the dots under which the object has the value or the operation of a write.
func dotsOf(o vclock.Object, id vclock.RequestID) []vclock.Dot {
	dots := crdt.DotsOfRequest(o, id)
	for _, s := range o.Siblings {
		if s.RequestID == id {
			dots = append(dots, s.Dot)
		}
	}
	return dots
}

// showsWrite reports whether the object itself records the write, so that no node needs to remember it.
func showsWrite(o vclock.Object, id vclock.RequestID) bool {
	return o.Replaced(id) || len(dotsOf(o, id)) > 0
}

func (events keyEvents) filter(kind eventKind, id vclock.RequestID) (matches keyEvents) {
	for _, e := range events {
		if e.kind == kind && e.id == id {
			matches = append(matches, e)
		}
	}
	return matches
}

// writesAtSeveralNodes returns the writes that more than one node was asked to coordinate.
func (events keyEvents) writesAtSeveralNodes() (ids []vclock.RequestID) {
	first := map[vclock.RequestID]string{}
	for _, e := range events {
		coordinator := e.from
		if e.kind == eventForward {
			coordinator = e.to
		}
		switch {
		case e.id == vclock.RequestID{}:
		case first[e.id] == "" && e.kind == eventRead: // This read precedes the first attempt.
		case first[e.id] == "":
			first[e.id] = coordinator
		case first[e.id] != coordinator && !slices.Contains(ids, e.id):
			ids = append(ids, e.id)
		}
	}
	return ids
}

// attemptsOf returns the attempts of a write in the order in which the stores have applied them. A dot belongs to the first
// attempt that shows it, because the log learns of a dot before any other replica does.
func (events keyEvents) attemptsOf(id vclock.RequestID) (attempts []appliedAttempt) {
	applied := events.filter(eventApply, id)
	slices.SortFunc(applied, func(a, b replicaEvent) int { return cmp.Compare(a.end, b.end) })

	known := map[vclock.Dot]bool{}
	for _, e := range applied {
		a := appliedAttempt{replicaEvent: e, sent: e.start}
		for _, f := range events.filter(eventForward, id) {
			if f.to == e.to && f.start < e.start {
				a.sent = f.start
			}
		}
		for _, dot := range dotsOf(e.object, id) {
			if !known[dot] {
				a.dot = dot
			}
			known[dot] = true
		}
		attempts = append(attempts, a)
	}
	return attempts
}

// isRepeat reports whether an attempt that was sent before a has got a dot, or was still in flight when a was sent.
func (events keyEvents) isRepeat(a appliedAttempt, attempts []appliedAttempt) bool {
	wasStored := func(b appliedAttempt) bool { return b.sent < a.sent && b.hasDot() }
	wasInFlight := func(f replicaEvent) bool { return f.start < a.sent && (f.end == 0 || f.end > a.sent) }
	return slices.ContainsFunc(attempts, wasStored) || slices.ContainsFunc(events.filter(eventForward, a.id), wasInFlight)
}

// hadWrite reports whether the receiver of a call had committed an object whose history includes the call's write. That
// owner must recognize the write or doubt its own memory, even if it has restarted or has only got later objects.
func (events keyEvents) hadWrite(call replicaEvent) bool {
	copies := events.copiesOf(call.id)
	return slices.ContainsFunc(events, func(e replicaEvent) bool {
		isIncluded := func(a appliedAttempt) bool { return e.object.Clock.Covers(a.dot) }
		return e.kind == eventHold && e.to == call.to && e.end < call.start && slices.ContainsFunc(copies, isIncluded)
	})
}

// objectsThatForgot returns the writes whose objects descend from the attempt, but no longer record its request id.
func (events keyEvents) objectsThatForgot(a appliedAttempt) (matches keyEvents) {
	for _, e := range events {
		descends := e.kind == eventApply && a.hasDot() && e.object.Clock.Covers(a.dot)
		if descends && !showsWrite(e.object, a.id) {
			matches = append(matches, e)
		}
	}
	return matches
}

// readsBefore returns the replies about its write that the attempt's node had when it passed the attempt to its store.
func (events keyEvents) readsBefore(a appliedAttempt) keyEvents {
	firstSent := slices.IndexFunc(events, func(e replicaEvent) bool { return e.id == a.id && e.kind != eventRead })
	return slices.DeleteFunc(events[firstSent:].filter(eventRead, a.id), func(e replicaEvent) bool {
		return e.from != a.to || e.end > a.start
	})
}

// wasFoundOnlyElsewhere reports whether the attempt's node has learned of the write only from another node's reply.
func (events keyEvents) wasFoundOnlyElsewhere(a appliedAttempt) bool {
	found := slices.DeleteFunc(events.readsBefore(a), func(e replicaEvent) bool { return !e.wasFound })
	return len(found) > 0 && !slices.ContainsFunc(found, func(e replicaEvent) bool { return e.to == a.to })
}

func (events keyEvents) countReceivers() int {
	receivers := map[string]bool{}
	for _, e := range events {
		receivers[e.to] = true
	}
	return len(receivers)
}

// objectionTo returns the reason why a repeat should not have got a dot, or "".
func (events keyEvents) objectionTo(a appliedAttempt) string {
	reads := events.readsBefore(a)
	if reads.countReceivers() < ownerMajority {
		return "without reading a majority of the owners"
	}

	// A further reply may arrive after the read has returned, so one owner that has the write proves nothing.
	ignorant := slices.DeleteFunc(reads, func(e replicaEvent) bool { return e.wasFound || events.hadWrite(e) })
	if ignorant.countReceivers() < ownerMajority {
		return "although the majority that it read had another attempt"
	}
	return ""
}

// checkRepeats returns the violations of the first rule, and adds to counts.
func (events keyEvents) checkRepeats(counts map[string]int) (violations []string) {
	for _, id := range events.writesAtSeveralNodes() {
		attempts := events.attemptsOf(id)
		for _, a := range attempts {
			switch {
			case !events.isRepeat(a, attempts):
			case !a.hasDot() && showsWrite(a.object, id):
				counts[countRecognized]++
			case !a.hasDot() && events.wasFoundOnlyElsewhere(a):
				counts[countToldByOwner]++
			case !a.hasDot():
				counts[countRemembered]++
			case events.objectionTo(a) == "":
				counts[countStored]++
			default:
				violations = append(violations, fmt.Sprintf("%s stored a repeat of the write %x %s", a.to, id[12:], events.objectionTo(a)))
			}
		}

		if len(events.copiesOf(id)) > 1 {
			counts[countTwoDots]++
		}
	}
	return violations
}

// copiesOf returns the attempts of a write that have got a dot.
func (events keyEvents) copiesOf(id vclock.RequestID) []appliedAttempt {
	return slices.DeleteFunc(events.attemptsOf(id), func(a appliedAttempt) bool { return !a.hasDot() })
}

// isBuriedDuplicate reports whether the history of a write is the counterexample in which a partition holds back a copy:
//
//  1. The write has two copies, and the majority that was read for the later one had neither.
//  2. One side has written the key until the key no longer showed its copy, and before that side met the other copy.
//  3. A plain key has no write on that side that is newer than the other copy. An owner's memory would otherwise drop that copy.
//
// The owners' memory always finds the copy of an increment, because the outages restart no owner that has the only copy.
func (events keyEvents) isBuriedDuplicate(id vclock.RequestID) bool {
	copies := events.copiesOf(id)
	slices.SortFunc(copies, func(a, b appliedAttempt) int { return cmp.Compare(a.sent, b.sent) })
	if len(copies) < 2 || slices.ContainsFunc(copies[1:], func(a appliedAttempt) bool { return events.objectionTo(a) != "" }) {
		return false
	}

	return slices.ContainsFunc(copies[1:], func(repeat appliedAttempt) bool {
		forgetful := slices.DeleteFunc(events.objectsThatForgot(copies[0]), func(e replicaEvent) bool { return e.object.Clock.Covers(repeat.dot) })
		isNewer := func(e replicaEvent) bool { return e.object.LatestTime() > repeat.object.LatestTime() }

		switch crdt.TypeOf(repeat.object) {
		case crdt.Counter:
			return false
		case crdt.None:
			return len(forgetful) > 0 && !slices.ContainsFunc(forgetful, isNewer)
		}
		return len(forgetful) > 0
	})
}

// String returns a timeline for failure messages.
func (events keyEvents) String() string {
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "\n%s [%d, %d] %s %s -> %s", e.at.Format(timeFormat), e.start, e.end, e.kind, e.from, e.to)
		if e.id != (vclock.RequestID{}) {
			fmt.Fprintf(&b, ", write %x", e.id[12:])
		}
		if e.wasFound {
			b.WriteString(", found")
		}
		for _, s := range e.object.Siblings {
			fmt.Fprintf(&b, ", %.8q at %v", s.Value, s.Dot)
		}
	}
	return b.String()
}
