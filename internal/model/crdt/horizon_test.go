package crdt

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

func TestLedgerSaysWhetherItHasAllUpdatesSinceATime(t *testing.T) {
	for name, tc := range map[string]struct {
		typ           Type
		operation     string
		before, after int // the updates before and after the time
		want          bool
	}{
		"a short history":         {Counter, `1`, 0, 10, true},
		"few updates since":       {Counter, `1`, 300, 10, true},
		"many updates since":      {Counter, `1`, 10, 300, false},
		"a short history of maps": {Map, `{"update":{"n_counter":1}}`, 5, 5, true},
		"a long history of maps":  {Map, `{"update":{"n_counter":1}}`, 300, 10, false},
	} {
		r := newReplica(t, tc.typ, 1)
		for i := range tc.before + tc.after {
			if i == tc.before {
				r.at(time.Minute)
			}
			r.apply(tc.operation)
		}

		if got := RemembersUpdatesSince(r.record.Object, startTime.Add(time.Second).UnixMilli()); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestPlainSiblingMayHaveReplacedUpdates(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`)
	before := r.clock()
	r.put(vclock.Write{Value: []byte("plain")})

	if RemembersUpdatesSince(r.record.Object, 1) || ShowsUpdatesAfter(before, r.record.Object) {
		t.Error("a plain sibling counts as a complete ledger")
	}
}

func TestLedgerShowsOnlyItsLatestUpdates(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`)
	old := r.clock()
	r.fillLedger()
	r.fillLedger()
	recent := r.clock()
	r.apply(`1`)

	o := r.record.Object
	if ShowsUpdatesAfter(old, o) || !ShowsUpdatesAfter(recent, o) || !ShowsUpdatesAfter(o.Clock, o) {
		t.Error("the ledger must show exactly the updates that it has")
	}
}

// Retries have places of their own, so an old retry in the ledger does not show that all later updates are there.
func TestOldRetryVouchesForNoLaterUpdates(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1`, withID(1), func(u *Update) { u.Retry = true })
	r.at(time.Minute)
	for range ledgerOperations + 1 {
		r.apply(`1`)
	}

	if RemembersUpdatesSince(r.record.Object, startTime.Add(time.Second).UnixMilli()) {
		t.Error("a full ledger claims to have all updates")
	}
}
