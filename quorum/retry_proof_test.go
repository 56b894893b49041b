package quorum

import (
	"testing"
	"time"

	"cartwheel/ring"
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
