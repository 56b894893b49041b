package quorum

import (
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestRepeatNeedsAProof(t *testing.T) {
	cases := map[string]struct {
		search    repeatSearch
		isRefused bool
	}{
		"the owners' memories are complete": {repeatSearch{}, false},
		"an owner may have forgotten":       {repeatSearch{ownerHasDoubt: true}, true},
		"the key itself remembers":          {repeatSearch{ownerHasDoubt: true, keyRemembers: true}, false},
		"the record may have been reaped":   {repeatSearch{mayHaveReaped: true, keyRemembers: true}, true},
		"the record is older":               {repeatSearch{mayHaveReaped: true, ownerHasDoubt: true, isUntouched: true}, false},
		"the write is known":                {repeatSearch{mayHaveReaped: true, ownerHasDoubt: true, hasFound: true}, false},
	}
	for name, test := range cases {
		if got := test.search.mayRepeatWrite(); got != test.isRefused {
			t.Errorf("%s: the repeat is refused: %v", name, got)
		}
	}
}

func TestOnlyAnEqualReplicaVouchesForAnother(t *testing.T) {
	forgetful := readReplica{state: stateFound, digest: 1, mayHaveForgotten: true}
	cases := map[string]struct {
		other    readReplica
		hasDoubt bool
	}{
		"an equal replica":         {readReplica{state: stateFound, digest: 1}, false},
		"a different replica":      {readReplica{state: stateFound, digest: 2}, true},
		"another forgetful one":    {forgetful, true},
		"a replica that is unread": {readReplica{state: stateReading, digest: 1}, true},
	}
	for name, test := range cases {
		g := getCore{replicas: []readReplica{forgetful, test.other}}
		if got := g.hasDoubt(); got != test.hasDoubt {
			t.Errorf("%s: a doubt remains: %v", name, got)
		}
	}

	if g := (getCore{replicas: []readReplica{{state: stateReading}}}); g.hasDoubt() {
		t.Error("a replica that has not replied counts as forgetful")
	}
}

// In each case, a reaping round may have removed the first attempt.
func TestTimedRetryAfterReaping(t *testing.T) {
	cases := map[string]struct {
		hasOlderValue, hasPreviousRelease bool
		w                                 Level
		ownersDown                        int
		isRefused                         bool
	}{
		"a missing key":            {w: 2, isRefused: true},
		"a key with an old value":  {w: 2, hasOlderValue: true},
		"the previous release":     {w: 2, hasPreviousRelease: true},
		"one replica":              {w: 1, isRefused: true},
		"one replica of one owner": {w: 1, ownersDown: 2, isRefused: true},
		"an old value, one owner":  {w: 1, ownersDown: 2, hasOlderValue: true},
	}
	for name, test := range cases {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			for _, n := range nodes {
				n.coordinator.cfg.MayHaveReaped = func(ring.Key, uint16, int64) bool { return true }
				n.coordinator.cfg.HasPreviousRelease = func() bool { return test.hasPreviousRelease }
				if test.hasOlderValue {
					n.seed(testKey, newObject(9, "old"))
				}
			}
			for _, n := range nodes[1 : 1+test.ownersDown] {
				c.takeDown(n)
			}

			time.Sleep(time.Minute)
			r := newPutRequest("retry", sloppyOptions(3), nil)
			r.Attempt, r.Since, r.W, r.DW = 2, time.Now().UnixMilli(), test.w, test.w
			_, err := nodes[0].coordinator.Put(t.Context(), r)
			if hasReason(err, Forgotten) != test.isRefused || err != nil && !test.isRefused {
				t.Errorf("got %v", err)
			}
		})
	}
}

var retriedID = vclock.RequestID{7}

// newRetry returns the routed put of a client's retry, whose first attempt was sent just now.
func newRetry(t *testing.T, at *testNode, w Level) *putOp {
	r := newPutRequest("retry", sloppyOptions(3), nil)
	r.RequestID, r.Attempt, r.Since, r.W, r.DW = retriedID, 2, time.Now().UnixMilli(), w, w

	p := &putOp{shell: shell{c: at.coordinator}, request: r, mayForward: true}
	if err := p.resolveRoute(); err != nil {
		t.Fatal(err)
	}
	return p
}

// historyWith returns an object after writes with the given id and then others, each of which replaces the last.
func historyWith(t *testing.T, isUpdate bool, first vclock.RequestID, others int) vclock.Object {
	var record vclock.Record
	actors := vclock.NewActors(9)

	for i := range 1 + others {
		id, at := vclock.RequestID{8, byte(i), byte(i >> 8)}, vclock.TimeOf(time.Now().Add(time.Duration(i)*time.Millisecond))
		if i == 0 {
			id = first
		}
		if !isUpdate {
			record = record.Put(vclock.Write{RequestID: id, Context: record.Object.Context(), Time: at}, actors)
			continue
		}

		var err error
		increment := &crdt.Update{Operation: crdt.Increment(1), RequestID: id}
		if record, _, err = crdt.Apply(record, increment, crdt.Replica{Actors: actors, Time: at, Now: time.Now(), MaxBytes: 1 << 20}); err != nil {
			t.Fatal(err)
		}
	}
	return record.Object
}

func TestSearchDescribesWhatTheKeyShows(t *testing.T) {
	found, unknown := repeatSearch{hasFound: true, keyRemembers: true}, repeatSearch{keyRemembers: true}
	for name, test := range map[string]struct {
		first  vclock.RequestID
		others int
		inBase bool
		want   repeatSearch
	}{
		"the current write":  {first: retriedID, want: found},
		"an earlier write":   {first: retriedID, others: 3, want: found},
		"only other writes":  {first: vclock.RequestID{1}, others: 3, want: unknown},
		"a forgotten write":  {first: retriedID, others: 300},
		"an owner remembers": {first: retriedID, others: 300, inBase: true, want: repeatSearch{hasFound: true}},
	} {
		runWithOwners(t, name, func(t *testing.T, _ *testCluster, nodes []*testNode) {
			for _, isUpdate := range []bool{false, true} {
				p := newRetry(t, nodes[0], 2)
				if isUpdate {
					p.request.Update = &crdt.Update{Operation: crdt.Increment(1)}
				}
				p.base, p.inBase = new(historyWith(t, isUpdate, test.first, test.others)), test.inBase

				if got := p.describeSearch(); got != test.want {
					t.Errorf("update=%t: got %+v", isUpdate, got)
				}
			}
		})
	}
}

func TestOnlyANewDeleteDropsWhatItsSearchHasRead(t *testing.T) {
	for name, test := range map[string]struct{ isDelete, mustRead, isFound, keeps bool }{
		"a new delete":         {isDelete: true},
		"a put":                {keeps: true},
		"a counter's delete":   {isDelete: true, mustRead: true, keeps: true},
		"a delete that is old": {isDelete: true, isFound: true, keeps: true},
	} {
		runWithOwners(t, name, func(t *testing.T, _ *testCluster, nodes []*testNode) {
			for _, n := range nodes[:3] {
				n.seed(testKey, newObject(9, "old"))
			}
			p := newRetry(t, nodes[0], 2)
			p.request.Deleted, p.mustRead, p.inBase = test.isDelete, test.mustRead, test.isFound

			if err := p.readForRepeat(t.Context()); err != nil || (p.base != nil) != test.keeps {
				t.Errorf("the base is %v, and the error is %v", p.base, err)
			}
		})
	}
}

func TestRetryNeedsAMajorityUnlessItAcceptsTheLastOwner(t *testing.T) {
	for name, test := range map[string]struct {
		w                       Level
		ownersDown              int
		needsMajority, succeeds bool
	}{
		"one owner is down":           {w: 2, ownersDown: 1, needsMajority: true, succeeds: true},
		"the same with one replica":   {w: 1, ownersDown: 1, needsMajority: true, succeeds: true},
		"two owners are down":         {w: 2, ownersDown: 2, needsMajority: true},
		"one replica of the last one": {w: 1, ownersDown: 2, succeeds: true},
	} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			c.takeDown(nodes[1 : 1+test.ownersDown]...)
			p := newRetry(t, nodes[0], test.w)
			if got := p.isTimedRetry(); got != test.needsMajority {
				t.Errorf("the retry needs a majority: %t", got)
			}

			_, err := nodes[0].coordinator.Put(t.Context(), p.request)
			if isStored := !nodes[0].object(testKey).Missing(); isStored != test.succeeds || (err == nil) != test.succeeds {
				t.Errorf("the retry is stored: %t; the error is %v", isStored, err)
			}
		})
	}
}

func TestRepeatLooksBackToTheFirstAttempt(t *testing.T) {
	runWithOwners(t, "at an owner", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		p := newRetry(t, nodes[0], 2)
		time.Sleep(time.Minute)
		if got := p.sinceOfRepeat(time.Second); got != p.request.Since {
			t.Errorf("the repeat of a retry looks back to %d, want %d", got, p.request.Since)
		}

		p.request.Since = 0
		if got, want := p.sinceOfRepeat(time.Second), time.Now().Add(-time.Second-vclock.ClientClockMargin).UnixMilli(); got != want {
			t.Errorf("the repeat of a first attempt looks back to %d, want %d", got, want)
		}

		p.c.cfg.HasPreviousRelease = func() bool { return true }
		if got := p.sinceOfRepeat(time.Second); got != 0 {
			t.Errorf("the previous release would get the time %d", got)
		}
	})
}
