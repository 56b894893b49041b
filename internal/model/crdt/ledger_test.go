package crdt

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/vclock"
)

func (r *testReplica) wantInLedger(want bool, id int) {
	r.t.Helper()
	if got := HasRequest(r.record.Object, requestID(id)); got != want {
		r.t.Fatalf("request %d is in the ledger: %t, want %t", id, got, want)
	}
}

// fillLedger applies enough first attempts to displace all earlier ones. They do not change the counter.
func (r *testReplica) fillLedger() {
	for range ledgerOperations {
		r.apply(`0`)
	}
}

func TestRetryAndReuseOfARequestID(t *testing.T) {
	for name, forget := range map[string]func(*testReplica){
		"in the ledger":  func(r *testReplica) { r.restart(9) },
		"in the history": (*testReplica).fillLedger,
	} {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, Counter, 1)
			r.apply(`5`, withID(1))
			forget(r)
			r.wantRetry(`{"increment":5}`, withID(1))
			r.wantRejected(ErrReused, "different operation", `6`, withID(1))
			r.wantRejected(ErrReused, "different operation", deleteKey, withID(1))
			r.wantValue(`5`)
		})
	}
}

func TestRetryOfADeleteKeepsLaterOperations(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`5`, withID(1))
	r.apply(deleteKey, withID(2))
	r.restart(2)
	r.wantRetry(`5`, withID(1))
	r.apply(`1`)
	r.wantRetry(deleteKey, withID(2))
	r.wantValue(`1`)
}

func TestOnlyTheRecordsOwnIncrementsCountAsForgotten(t *testing.T) {
	busy, other := newReplica(t, Counter, 1), newReplica(t, Counter, 2)
	busy.fillLedger()
	if HasForgottenIncrements(busy.record) {
		t.Error("a ledger that is exactly full has forgotten an increment")
	}

	busy.apply(`1`)
	if !HasForgottenIncrements(busy.record) {
		t.Error("an overfull ledger has forgotten nothing")
	}

	other.merge(busy)
	other.apply(`1`)
	if HasForgottenIncrements(other.record) {
		t.Error("the increments of another actor count as forgotten")
	}
}

func TestLedgerHasSeparateRoomForRetries(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`, withID(1), asRetry)
	r.apply(`1`, withID(2))
	for range ledgerOperations - 1 {
		r.apply(`1`)
		r.apply(`1`, asRetry)
	}
	r.wantInLedger(true, 2)
	r.apply(`1`)
	r.wantInLedger(false, 2)
	r.wantInLedger(true, 1)
	r.apply(`1`, asRetry)
	r.wantInLedger(true, 1)
	r.at(RecentRetryAge + time.Second).apply(`1`)
	r.wantInLedger(false, 1)
	if n := len(r.state().ledger); n != 2*ledgerOperations {
		t.Errorf("the ledger has %d entries", n)
	}
}

func TestLedgerKeepsADay(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`, func(u *Update) { u.RequestID = requestID(1).Lasting() })
	if r.at(ledgerAge).apply(`1`); !HasIdempotencyKey(r.record.Object) {
		t.Error("the idempotency key was dropped within a day")
	}
	if r.at(ledgerAge + time.Millisecond).apply(`1`); HasIdempotencyKey(r.record.Object) || len(r.state().ledger) != 2 {
		t.Errorf("after a day, the ledger is %v", r.state().ledger)
	}
}

func TestLedgerLimitsItsBytes(t *testing.T) {
	const incrementBytes = 8 // of each field of incrementFields
	r, half := newReplica(t, Map, 1), incrementFields(ledgerIncrementBytes/2/incrementBytes, 1)
	r.apply(half, withID(1))
	r.apply(half, withID(2))
	r.wantInLedger(true, 1)
	r.apply(incrementFields(1, 1), withID(3))
	r.wantInLedger(false, 1)
	r.apply(incrementFields(ledgerIncrementBytes/incrementBytes+1, 1), withID(4))
	r.wantInLedger(false, 3)
	r.wantInLedger(true, 4) // The latest operation stays at any size.
}

func TestMergeCancelsADuplicateThatHasLeftTheLedger(t *testing.T) {
	for name, runs := range map[string][2]uint64{"the first attempt is cancelled": {2, 1}, "the retry is cancelled": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			busy, other, third := newReplica(t, Counter, runs[0]), newReplica(t, Counter, runs[1]), newReplica(t, Counter, 3)
			busy.apply(`5`, withID(1))
			busy.fillLedger()
			other.apply(`5`, withID(1), asRetry)
			if !busy.merge(other) {
				t.Fatal("the merge has added no correction")
			}
			busy.wantValue(`5`)
			if winner, _ := busy.record.Object.Winner(); winner.Deleted {
				t.Error("the correction would hide the value under last-write-wins")
			}
			if other.merge(busy) || third.merge(busy) {
				t.Error("a replica has repeated the correction")
			}
			other.apply(`1`)
			third.merge(other)
			third.wantValue(`6`)
		})
	}
}

func TestMergeCancelsADuplicateThatOnlyTheLedgersKnow(t *testing.T) {
	busy, other, _ := newReplicas(t, Counter)
	busy.apply(`5`, withID(1))
	other.apply(`5`, withID(1))
	other.restart(9)
	other.merge(busy)
	busy.fillLedger()
	other.merge(busy)
	other.wantValue(`5`)
}

func TestDifferentOperationsUnderOneRequestIDBothCount(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`5`, withID(1))
	b.apply(`7`, withID(1))
	if a.merge(b) {
		t.Error("the merge has added a correction")
	}
	a.wantValue(`12`)
	a.wantRetry(`5`, withID(1))
	a.wantRetry(`7`, withID(1))
}

func TestHistoryIgnoresRequestsThatTheRecordLacks(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`5`, withID(1))
	r.record = vclock.Record{}
	r.apply(`5`, withID(1))
	r.wantValue(`5`)
}

func TestHistoryIsBoundedAndSeparatesKeys(t *testing.T) {
	const limit = 10
	r := newReplica(t, Counter, 1)
	r.history = NewHistory(limit)
	for i := range 5 * limit {
		r.apply(fmt.Sprint(i), withID(i))
		for age, want := range map[int]bool{0: true, limit: true, 2 * limit: false} {
			if _, got := r.history.ForKey(7).recall(hashRequest(requestID(i-age)), r.clock()); i >= age && got != want {
				t.Fatalf("after request %d, request %d is remembered: %t", i, i-age, got)
			}
		}
		if _, got := r.history.ForKey(8).recall(hashRequest(requestID(i)), r.clock()); got {
			t.Fatal("another key remembers the request")
		}
	}
}

// Both sides of a network partition apply more operations than a ledger usually holds, and one side has many retries.
func TestRetriesOutlastABusyNetworkPartition(t *testing.T) {
	const requests = 2 * ledgerOperations
	a, b, _ := newReplicas(t, Counter)
	for i := range requests {
		a.apply(`1`, withID(i))
		b.apply(`1`, withID(i), asRetry)
	}
	a.merge(b)
	a.wantValue(strconv.Itoa(requests))
	// The duplicates are combined once no more are expected.
	if a.apply(`0`); len(a.state().cancelled) != requests {
		t.Errorf("%d cancellations are left while the retries are recent", len(a.state().cancelled))
	}
	if a.at(RecentRetryAge + time.Second).apply(`0`); len(a.state().cancelled) != 1 {
		t.Errorf("%d cancellations are left after the retries have aged", len(a.state().cancelled))
	}
	a.wantValue(strconv.Itoa(requests))
}

// A key reaches the limit of its cancellations while another attempt of a recent request is still on its way.
func TestCombiningSparesRecentDuplicates(t *testing.T) {
	const fields, requests, late = 100, maxRecentDuplicates/100 + 1, 1000
	a, b, c := newReplicas(t, Map)
	increment := incrementFields(fields, 1)
	for i := range requests {
		// The first half of the requests is no longer recent at the end.
		now := time.Duration(i) * 2 * RecentRetryAge / requests
		if i == requests-1 {
			b.at(now).apply(increment, withID(late))
			c.at(now).apply(increment, withID(late), asRetry)
		}
		a.at(now).apply(increment, withID(i))
		c.at(now).apply(increment, withID(i), asRetry)
		c.merge(a)
	}
	c.apply(`{}`)
	if n := len(c.state().cancelled); n > maxRecentDuplicates {
		t.Errorf("there are %d cancellations", n)
	}
	c.merge(b)
	c.wantValue(strings.TrimSuffix(strings.TrimPrefix(incrementFields(fields, requests+1), `{"update":`), `}`))
}

func TestRecentDuplicatesAreBounded(t *testing.T) {
	const fields = 100
	a, b, _ := newReplicas(t, Map)
	for i := range maxRecentDuplicates/fields + 1 {
		a.apply(incrementFields(fields, 1), withID(i))
		b.apply(incrementFields(fields, 1), withID(i), asRetry)
		b.merge(a)
	}
	b.apply(`{}`)
	if n := len(b.state().cancelled); n != fields {
		t.Errorf("there are %d cancellations, want one for each field", n)
	}
}
