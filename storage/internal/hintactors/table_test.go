package hintactors

import (
	"math"
	"testing"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

const testRun = 1

func isContinued(table *Table, delivered vclock.Record) bool {
	return table.Continue(vclock.Record{}, delivered.Object.Clock, testRun).Actor == delivered.Actor
}

func TestNewActorsDisplaceOldOnes(t *testing.T) {
	const capacity = math.MaxUint16 + 1
	var table Table
	var hints []vclock.Record
	actors := vclock.NewActors(testRun)
	for range capacity + 1 {
		hint := vclock.Record{}.Put(vclock.Write{}, actors)
		table.Remember(hint, testRun)
		hints = append(hints, hint)
	}

	if got := len(table.lastDots); got != capacity {
		t.Errorf("the table has %d dots, want %d", got, capacity)
	}
	for i, want := range map[int]bool{0: false, 1: true, capacity: true} {
		if got := isContinued(&table, hints[i]); got != want {
			t.Errorf("the actor of hint %d continues: %v, want %v", i, got, want)
		}
	}
}

func TestSomeActorsAreNotRemembered(t *testing.T) {
	hints := map[string]vclock.Record{"an earlier run": vclock.Record{}.Put(vclock.Write{}, vclock.NewActors(testRun+1))}
	for _, dataType := range []crdt.Type{crdt.Counter, crdt.Set, crdt.GSet, crdt.Map, crdt.HLL} {
		state := vclock.Write{ContentType: dataType.ContentType()}
		hints[state.ContentType] = vclock.Record{}.Put(state, vclock.NewActors(testRun))
	}

	for name, hint := range hints {
		var table Table
		table.Remember(hint, testRun)
		if isContinued(&table, hint) {
			t.Errorf("the actor of %s continues", name)
		}
	}
}

func TestOnlyALaterDotProvesARollback(t *testing.T) {
	var table Table
	actors := vclock.NewActors(testRun)
	delivered := vclock.Record{}.Put(vclock.Write{}, actors)
	later := delivered.Put(vclock.Write{}, actors).Object.Clock
	table.Remember(delivered, testRun)

	if !table.IsBehind(later, testRun) {
		t.Error("a later dot proves nothing")
	}
	if table.IsBehind(delivered.Object.Clock, testRun) {
		t.Error("the remembered dot proves a rollback")
	}
	if table.IsBehind(later, testRun+1) {
		t.Error("a dot of a retired run proves another rollback")
	}
	if isContinued(&table, delivered) && table.IsBehind(later, testRun) {
		t.Error("the dot of a continued actor proves a rollback")
	}
}

// The hint's own actor must assign the next dot, and another hint may still need the remembered one.
func TestHintKeepsItsOwnActor(t *testing.T) {
	var table Table
	actors := vclock.NewActors(testRun)
	delivered := vclock.Record{}.Put(vclock.Write{}, actors)
	table.Remember(delivered, testRun)

	hint := vclock.Record{}.Put(vclock.Write{}, actors)
	if got := table.Continue(hint, delivered.Object.Clock, testRun); got.Actor != hint.Actor {
		t.Errorf("the actor has changed from %v to %v", hint.Actor, got.Actor)
	}
	if !isContinued(&table, delivered) {
		t.Error("the table has forgotten an actor that no hint has continued")
	}
}

// A put with such a context would claim to supersede the dots that its client has not seen.
func TestEarlierDotDoesNotContinueAnActor(t *testing.T) {
	var table Table
	actors := vclock.NewActors(testRun)
	earlier := vclock.Record{}.Put(vclock.Write{}, actors)
	table.Remember(earlier.Put(vclock.Write{}, actors), testRun)

	if isContinued(&table, earlier) {
		t.Error("the actor continues after its first dot, although it has assigned two")
	}
}
