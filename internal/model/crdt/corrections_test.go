package crdt

import (
	"runtime"
	"testing"
	"time"

	"cartwheel/vclock"
)

// A node that resumes after a pause applies many requests that have long been retried elsewhere, and
// each of them adds a correction. The corrections stay until the next new operation. If each of them
// made a read as expensive as a full state does, the clients' retries would time out forever.
func TestCorrectionsAddLittleToTheCostOfARead(t *testing.T) {
	const requests, duplicates = 256, 100
	now := time.Now()
	increment := func(record vclock.Record, r Replica, request int) vclock.Record {
		r.Now, r.MaxBytes, r.Time = now, 1<<20, record.Object.LatestTime()+1
		after, applied, err := Apply(record, &Update{Operation: Increment(1), RequestID: vclock.RequestID{1, byte(request)}}, r)
		if err != nil || !applied {
			t.Fatalf("request %d: applied %t, %v", request, applied, err)
		}
		r.History.Observe(record.Object.Clock, after.Object, true)
		return after
	}
	bytesPerRead := func(o vclock.Object) uint64 {
		var v Value
		var err error
		allocated := allocatedBy(func() { v, err = Read(Counter, o, now) })
		if err != nil {
			t.Fatal(err)
		}
		if sum := v.state.sumShares(v.state.entries); sum.Int64() != requests {
			t.Fatalf("the counter is %v, want %d", sum, requests)
		}
		return allocated
	}
	running := Replica{Actors: vclock.NewActors(1), History: NewHistory(1000).ForKey(1)}
	resumed := Replica{Actors: vclock.NewActors(2), History: NewHistory(1000).ForKey(1)}
	var record, late vclock.Record
	for request := range requests {
		record = increment(record, running, request)
	}
	var withOne uint64
	for request := range duplicates {
		late = increment(late, resumed, request)
		before := record.Object.Clock
		record, _ = record.Merge(late.Object)
		if correction, needed := running.History.Observe(before, record.Object, true); needed {
			record = AddCorrection(record, correction, running.Actors)
		}
		if request == 0 {
			withOne = bytesPerRead(record.Object)
		}
	}
	if n := len(record.Object.Siblings); n != 3 {
		t.Errorf("there are %d siblings, want two states and one correction", n)
	}
	if withAll := bytesPerRead(record.Object); withAll > 10*withOne {
		t.Errorf("a read allocates %d bytes with %d siblings, but only %d bytes with one correction", withAll, len(record.Object.Siblings), withOne)
	}
}

// allocatedBy returns the number of bytes that f allocates.
func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
