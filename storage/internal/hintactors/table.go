// Package hintactors lets a fallback node continue the actor of a hint that it has delivered.
//
// Delivery deletes a hint together with its actor. If a link flaps, each outage would therefore add
// an actor to the key's clock. A [Table] remembers only the last dot of such an actor, so it holds
// nothing that could be read, delivered or resurrected.
//
// A new dot covers all earlier dots of its actor. The actor therefore continues only in a write
// that covers those dots anyway, and that write replaces exactly what it would under a new actor:
//
//	last dot   context      new dot
//	A2         {A:2, B:7}   A3
//	A2         {A:1, B:7}   C1, because A3 would replace A2, which the client has not read
//	A2         none         C1
//
// docs/design/causality.md#wider-rules-for-fallback-nodes explains why the node does not keep the whole hint instead.
package hintactors

import (
	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// Table holds the last dots of the actors that no record has any more. It needs no key names,
// because only the clocks of an actor's own key contain that actor.
//
// The zero Table is empty. Only IsBehind may be called concurrently. A Table is never stored.
type Table struct {
	lastDots map[slot]vclock.Dot
}

// slot limits a Table to 65,536 dots, or about 4 MiB. An actor displaces the one with the same slot,
// whose key then gets a new actor.
type slot uint16

func slotOf(actor vclock.Actor) slot { return slot(actor.Epoch) }

// Remember takes over the actor of a hint that is being deleted. run is the store's current run.
func (t *Table) Remember(hint vclock.Record, run uint64) {
	if !hasActorOf(hint, run) {
		return
	}

	// An update of a data type could continue the actor only with the state that the hint had.
	if crdt.TypeOf(hint.Object) != crdt.None {
		return
	}

	if t.lastDots == nil {
		t.lastDots = map[slot]vclock.Dot{}
	}
	last := vclock.Dot{Actor: hint.Actor, Counter: hint.Object.Clock.Get(hint.Actor)}
	t.lastDots[slotOf(hint.Actor)] = last
}

// Continue returns the record to which a put with the given context must be applied. That record
// has a remembered actor if the hint has none, and the put's clock will end at the actor's last dot.
// The table then forgets the actor, so that no two records assign its dots.
//
// The result is valid only as the receiver of that [vclock.Record.Put], and must not be stored.
func (t *Table) Continue(hint vclock.Record, context vclock.Clock, run uint64) vclock.Record {
	if hasActorOf(hint, run) {
		return hint
	}

	for _, dot := range hint.Object.Clock.Join(context) {
		last, isKnown := t.lastDots[slotOf(dot.Actor)]
		if !isKnown || dot != last {
			continue
		}

		delete(t.lastDots, slotOf(last.Actor))
		hint.Actor = last.Actor
		hint.Object.Clock = hint.Object.Clock.Join(vclock.Clock{last})
		break
	}
	return hint
}

// IsBehind reports whether the clock has a later dot of a remembered actor of the run. No record can
// have assigned that dot, so it proves that the process was rolled back.
func (t *Table) IsBehind(clock vclock.Clock, run uint64) bool {
	for _, dot := range clock {
		if dot.Actor.Run != run {
			continue
		}

		last := t.lastDots[slotOf(dot.Actor)]
		if last.Actor == dot.Actor && last.Counter < dot.Counter {
			return true
		}
	}
	return false
}

// hasActorOf reports whether the record's actor belongs to the run. Only then does the record know
// all dots of its actor.
func hasActorOf(r vclock.Record, run uint64) bool { return !r.Actor.IsZero() && r.Actor.Run == run }
