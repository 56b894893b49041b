package reap

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// randomObject returns an object with up to three siblings that were written within one day. They
// are plain values, expiring values or tombstones.
func randomObject(rng *rand.Rand) vclock.Object {
	var r vclock.Record
	actors := vclock.NewActors(1)
	for range rng.IntN(4) {
		w := vclock.Write{Time: vclock.TimeOf(time.UnixMilli(rng.Int64N(day))), Deleted: rng.IntN(2) == 0}
		if !w.Deleted && rng.IntN(2) == 0 {
			w.Expiry = 1 + rng.Int64N(2*day)
		}
		r = r.Put(w, actors)
	}
	return r.Object
}

func TestRecordsAreReapableOnlyWhenInvisible(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		o, b := randomObject(rng), Bucket{LastWriteWins: rng.IntN(2) == 0, MaxTTL: time.Hour}
		end, lapse := b.deadFrom(o), b.ttlDropTime(o)
		if lives := o.Lives(time.UnixMilli(min(end, 9*day)), b.LastWriteWins); lives != (end == never) || !lives && !o.Missing() && !mayBecomeReapable(o) {
			t.Fatalf("%+v ends at %d in %+v, and lives then: %t", o, end, b, lives)
		}
		if lapse != never && (o.Lives(time.UnixMilli(lapse-day), false) || lapse < o.LatestTime().Wall().UnixMilli()+hour+day || lapse%hour != 0) {
			t.Fatalf("%+v lapses at %d", o, lapse)
		}
	}
}

// The counts stay exact although records change during a scan.
func TestCountsMatchTheStore(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	c := NewCounts(func(string) Bucket { return Bucket{} }, 1<<20)
	var store [50]vclock.Object
	for i := range store {
		store[i] = randomObject(rng)
	}
	change := func() {
		i, next := rng.IntN(len(store)), randomObject(rng)
		c.ObserveCommit(7, "k", store[i], next)
		store[i] = next
	}
	for range 20 {
		c.StartScan(7)
		for _, o := range store { // The loop ranges over a copy of the array, like a snapshot.
			c.AddScanned(7, "k", o)
			change()
		}
		c.FinishScan(7)
		change()
		var want recordCounts
		for _, o := range store {
			if want.addObject(false, o, 1); !o.Missing() && (Bucket{}).deadFrom(o) < c.forPartition(7).Earliest.Due {
				t.Fatalf("%+v is due before %d", o, c.forPartition(7).Earliest.Due)
			}
		}
		if got := c.forPartition(7).Counts; got != want {
			t.Fatalf("%+v, want %+v", got, want)
		}
	}
}

func TestEpochsDetectStaleStore(t *testing.T) {
	var saved []byte
	open := func(promised uint64) *Epochs {
		l := NewEpochs(saved, func(b []byte) error { saved = b; return nil })
		l.RecordStoreEpoch(promised)
		return l
	}
	want := func(when string, l *Epochs, stale bool, err error) {
		t.Helper()
		if err != nil || (l.CheckStore() != nil) != stale {
			t.Errorf("%s: %v, %v", when, l.CheckStore(), err)
		}
	}
	l := open(5)
	want("corruption before any reap", l, false, l.MarkReverted(nil, true))
	want("its own round", l, false, l.mergeEpochs(epochMap{3: 5}))
	l.Observe(6)
	want("a round that it has missed", l, true, nil)
	want("older objects", open(4), true, nil)
	want("the same objects", open(5), false, nil)
	err := open(5).MarkReverted([]uint16{3}, false)
	want("a restart after corruption", open(5), true, err)
}

func FuzzPageRequest(f *testing.F) {
	f.Add(pageRequest{ownersVersion{3, 4}, 5, 6, []record{{name: "k", digest: 1 << 63}}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := decodePageRequest(b)
		if err != nil {
			return
		}
		if again, err := decodePageRequest(p.encode()); err != nil || !bytes.Equal(again.encode(), p.encode()) {
			t.Errorf("%+v comes back as %+v, %v", p, again, err)
		}
	})
}

func TestOldTombstonesAreExplained(t *testing.T) {
	now := time.Now()
	s := Survey{Members: []Member{{"n1", &Status{AfterSeconds: 300, Leads: Keys{Tombstones: 1, Oldest: now.Add(-time.Hour)}}}}}
	s.summarize(now)
	for _, cause := range []string{"has not reached these tombstones", "Idempotency-Key", "cartwheel delete"} {
		if len(s.Waits) != 1 || !strings.Contains(s.Waits[0], cause) {
			t.Errorf("%q lacks %q", s.Waits, cause)
		}
	}
}

func TestDataTypeIsNeverDroppedWithoutARound(t *testing.T) {
	b := Bucket{MaxTTL: time.Hour}
	for contentType, isDropped := range map[string]bool{"text/plain": true, crdt.Set.ContentType(): false} {
		o := vclock.Object{Siblings: []vclock.Sibling{{ContentType: contentType, Expiry: day}}}
		if at := b.ttlDropTime(o); (at != never) != isDropped {
			t.Errorf("%s is dropped at %d", contentType, at)
		}
	}
}
