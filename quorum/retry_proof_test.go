package quorum

import "testing"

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
