package vclock

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func keepNothing(*Sibling) []Pair { return nil }

func mustFree(t *testing.T, o Object) Object {
	t.Helper()
	freed, ok := o.Freed(keepNothing)
	if !ok || freed.ValueBytes() > 0 {
		t.Fatalf("freeing %+v gives %+v, %t", o, freed, ok)
	}
	if decoded, err := DecodeRecord(Record{Object: freed}.Append(nil)); err != nil || !decoded.Object.Equal(freed) {
		t.Fatalf("%+v cannot be stored: %v", freed, err)
	}
	return freed
}

func expiredWrite(n int) Write {
	return Write{RequestID: RequestID{15: byte(n)}.Lasting(), Time: TimeOf(time.UnixMilli(int64(1000 + n))), Expiry: 1, Value: []byte{byte(n)}}
}

// Releases free values independently, so they must all compute the same tombstone.
func TestFreedFormat(t *testing.T) {
	w := expiredWrite(1)
	meta := []Pair{{"name", "value"}}
	freed, _ := Record{}.Put(w, NewActors(7)).Object.Freed(func(*Sibling) []Pair { return meta })

	id := RequestID([]byte("ik\xa5\xa5\xa5\xa5\xa5\xa5\xa5\xa5\xa5\xa5\xa5\xa5\xa5\xa4"))
	want := Sibling{Dot: Dot{Actor{6, 1}, 1}, RequestID: id, Time: w.Time, Expiry: 1, Deleted: true, Meta: meta}
	if len(freed.Siblings) != 1 || !freed.Siblings[0].equal(&want) {
		t.Errorf("got %+v, want %+v", freed.Siblings, want)
	}
	if stamp := freed.Clock.Get(w.RequestID.markerActor()) >> markSumBits; stamp != 1001 {
		t.Errorf("the marker has the time %d", stamp)
	}
	if id := (RequestID{}).Freed(); id != (RequestID{}) {
		t.Errorf("a value without a request id gets the id %x", id)
	}
}

// visibleValues returns the values that a reader sees, and the value that wins with last-write-wins.
func visibleValues(o Object) (all, winner string) {
	o = o.At(time.UnixMilli(2))
	for _, s := range o.Shown() {
		all += string(s.Value)
	}
	last, _ := o.Winner()
	return all, string(last.Value)
}

// Two clusters get the same writes and merges, with many equal times, but only one frees values.
// No renewal may be lost, and no older value may return.
func TestFreeingChangesNoRead(t *testing.T) {
	frees := 0
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var plain, freeing [3]Record
		actors := [6]*Actors{NewActors(3), NewActors(5), NewActors(7), NewActors(3), NewActors(5), NewActors(7)}
		for step := range 20 {
			i, j := rng.IntN(3), rng.IntN(3)
			switch o := freeing[i].Object; rng.IntN(3) {
			case 0:
				w := expiredWrite(step)
				w.Expiry, w.TakeLocal, w.Time = int64(min(1, rng.IntN(3))), rng.IntN(2) == 0, o.LatestTime()+1
				plain[i], freeing[i] = plain[i].Put(w, actors[i]), freeing[i].Put(w, actors[3+i])
			case 1:
				plain[i], _ = plain[i].Merge(plain[j].Object)
				freeing[i], _ = freeing[i].Merge(freeing[j].Object)
			default:
				if o.ValueBytes() > 0 && !o.Lives(time.UnixMilli(2), false) {
					freeing[i], _ = freeing[i].Merge(mustFree(t, o))
					frees++
				}
			}

			wantAll, wantWinner := visibleValues(plain[i].Object)
			all, winner := visibleValues(freeing[i].Object)
			if all != wantAll || winner != wantWinner || freeing[i].Object.Conflicts() > 0 {
				t.Fatalf("seed %d, step %d: %+v does not read like %+v", seed, step, freeing[i], plain[i])
			}
		}
	}
	if frees < 1000 {
		t.Errorf("only %d objects were freed", frees)
	}
}

func TestRepeatedFreeingKeepsRequestsAndASmallClock(t *testing.T) {
	var r Record
	actors := NewActors(7)
	for n := range 100 {
		w := expiredWrite(n)
		if w.TakeLocal = true; n%5 == 0 {
			w = w.Retried()
		}
		r = r.Put(w, actors)
		before := r.Object
		r, _ = r.Merge(mustFree(t, before))

		if o := r.Object; !o.KnowsRequestsOf(before) || o.Contradicts(&w) || len(o.Clock.Unmarked()) != 2 {
			t.Fatalf("write %d leaves %+v", n, o)
		}
		for earlier := max(0, n+1-maxMarkedWrites); earlier <= n; earlier++ {
			if !r.Object.Replaced(expiredWrite(earlier).RequestID) {
				t.Fatalf("after write %d, write %d is forgotten", n, earlier)
			}
		}
	}
}

func TestFreeingReportsForgottenRequests(t *testing.T) {
	actors := NewActors(7)
	r := Record{}.Put(Write{Expiry: 1}, actors).Put(Write{Deleted: true, RequestID: RequestID{1}}, actors)
	for n := 1; n <= maxMarks+1; n++ {
		r = r.Put(expiredWrite(n), actors)
		if got := mustFree(t, r.Object).KnowsRequestsOf(r.Object); got != (n <= maxMarks) {
			t.Errorf("with %d request ids: %t", n, got)
		}
	}

	earlier := mustFree(t, r.Object)
	if (Object{Clock: earlier.Clock.Unmarked(), Siblings: earlier.Siblings}).KnowsRequestsOf(earlier) {
		t.Error("the loss of markers was not noticed")
	}
}

func TestObjectsThatCannotBeFreed(t *testing.T) {
	o := Record{}.Put(expiredWrite(1), NewActors(7)).Object
	for name, o := range map[string]Object{
		"missing":    {},
		"freed":      mustFree(t, o),
		"shared dot": {o.Clock, slices.Concat(o.Siblings, o.Siblings)},
		"used dot":   {o.Clock.Join(Clock{{Actor{6, 1}, 1}}), o.Siblings},
		"run 0":      Record{}.Put(expiredWrite(1), NewActors(1)).Object,
	} {
		if _, ok := o.Freed(keepNothing); ok {
			t.Errorf("%s: the object was freed", name)
		}
	}
}

func TestFreeingReusesOnlyTheTimeOfAFirstAttempt(t *testing.T) {
	c := Clock{
		{Actor{1, markEpoch}, 5*markUnstored | 1},
		{Actor{2, markEpoch}, 6*markUnstored | markRepeated},
		{Actor{3, 1}, 7 * markUnstored},
	}
	if got := c.latestWriteStamp() / markUnstored; got != 5 {
		t.Errorf("got the time %d, want 5", got)
	}
}
