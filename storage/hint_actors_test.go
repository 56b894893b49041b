package storage

import (
	"slices"
	"testing"

	"cartwheel/vclock"
)

// deliverHint stores a write as a hint and drops the hint, as its delivery does.
func deliverHint(t *testing.T, s *Store, k Key, w vclock.Write) vclock.Object {
	t.Helper()
	o := mustPut(t, s, k, w)
	mustDrop(t, s, k, o.Digest(), true)
	return o
}

func TestDeliveredHintsShareAnActor(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))

	var last vclock.Object
	for _, owner := range []string{"a", "a", "b", "a"} {
		last = deliverHint(t, s, hint(owner, "k"), vclock.Write{Context: last.Clock, Value: []byte(owner)})
	}

	if len(last.Clock) != 1 || last.Clock[0].Counter != 4 {
		t.Errorf("four outages have left the clock %v, want one actor with four dots", last.Clock)
	}
	if o := mustGet(t, s, hint("a", "k")); !o.Missing() || len(s.Hints()) != 0 {
		t.Errorf("the delivered hint reads as %q, and the pending hints are %+v", values(o), s.Hints())
	}
}

func TestOldContextDoesNotContinueTheActorOfAHint(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	k := hint("a", "k")
	first := deliverHint(t, s, k, blindWrite("first"))

	owner := first
	for _, value := range []string{"second", "third"} {
		o := deliverHint(t, s, k, vclock.Write{Context: first.Clock, Value: []byte(value)})
		owner, _ = vclock.Merge(owner, o)
	}

	if got := values(owner); got != "second,third" || owner.Conflicts() != 0 {
		t.Errorf("the owner has %q with %d reused dots, want both concurrent writes and none", got, owner.Conflicts())
	}
}

func TestOnlyOneHintContinuesAnActor(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	first := deliverHint(t, s, hint("a", "k"), blindWrite("first"))

	w := vclock.Write{Context: first.Clock, Value: []byte("next")}
	forA := mustPut(t, s, hint("a", "k"), w).Siblings[0].Dot
	forB := mustPut(t, s, hint("b", "k"), w).Siblings[0].Dot
	if forA == forB {
		t.Errorf("two writes have the dot %v", forA)
	}
}

// As in TestProcessRollbackIsDetected, two stores with the same run id simulate a process before and
// after a rollback. The lost writes have continued an actor, so no new epoch reveals them.
func TestRememberedActorRevealsARollback(t *testing.T) {
	for name, reveal := range map[string]func(*testing.T, *Store, vclock.Object){
		"a context": func(t *testing.T, s *Store, lost vclock.Object) {
			deliverHint(t, s, hint("a", "k"), vclock.Write{Context: lost.Clock, Value: []byte("next")})
		},
		"a merge": func(t *testing.T, s *Store, lost vclock.Object) { mustMerge(t, s, hint("b", "k"), lost) },
	} {
		t.Run(name, func(t *testing.T) {
			k, reports := hint("a", "k"), 0
			open := func() *Store {
				cfg := smallConfig(t.TempDir())
				cfg.Run, observerOf(&cfg).StoreCorrupt = 7, func(string) { reports++ }
				return mustOpen(t, cfg)
			}
			before, after := open(), open()
			first := deliverHint(t, before, k, blindWrite("first"))
			deliverHint(t, after, k, blindWrite("first"))

			owner := first
			for _, value := range []string{"second", "third"} {
				owner = deliverHint(t, before, k, vclock.Write{Context: owner.Clock, Value: []byte(value)})
			}

			reveal(t, after, owner)
			concurrent := deliverHint(t, after, k, vclock.Write{Context: first.Clock, Value: []byte("acknowledged")})
			owner, _ = vclock.Merge(owner, concurrent)

			if got := siblings(owner); !slices.Contains(got, "acknowledged") || reports != 1 {
				t.Errorf("the owner has %q after %d reports of a rollback, want the acknowledged write and one report", got, reports)
			}
		})
	}
}

// Only a merge reports a rollback, so an ingestion must return the copy that proves one.
func TestIngestReturnsALaterDotOfARememberedActor(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := mustOpen(t, ingestConfig(t.TempDir()))
		delivered := deliverHint(t, s, hint("a", "k"), blindWrite("delivered"))

		beforeRollback := vclock.Record{Object: delivered, Actor: delivered.Clock[0].Actor}
		lostWrite := vclock.Write{Context: delivered.Clock, Value: []byte("lost")}
		lost := beforeRollback.Put(lostWrite, vclock.ContinueActors(beforeRollback.Actor)).Object

		mustIngest(t, s, []Copy{{Name: "k", Object: lost}}, "k")
		mustIngest(t, s, []Copy{{Name: "k", Object: delivered}})
	})
}
