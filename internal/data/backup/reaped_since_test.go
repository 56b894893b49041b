package backup

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

func TestReapEpochsTellWhichSideLacksTombstones(t *testing.T) {
	for name, test := range map[string]struct {
		policy                 restorePolicy
		mayHaveReaped, missing bool
	}{
		"no round since the backup":       {restorePolicy{backupEpoch: 5, currentEpoch: 5}, false, false},
		"a later round":                   {restorePolicy{backupEpoch: 5, currentEpoch: 6}, true, false},
		"the cluster lacks a round":       {restorePolicy{backupEpoch: 6, currentEpoch: 5}, false, true},
		"another cluster":                 {restorePolicy{backupEpoch: 5, currentEpoch: 6, foreign: true}, false, false},
		"another, younger cluster":        {restorePolicy{backupEpoch: 6, currentEpoch: 5, foreign: true}, false, false},
		"a total loss":                    {restorePolicy{backupEpoch: 5, currentEpoch: 6, emptied: true}, false, false},
		"a total loss of the rounds too":  {restorePolicy{backupEpoch: 6, currentEpoch: 5, emptied: true}, false, false},
		"a split with rounds on each":     {restorePolicy{backupEpoch: 5, currentEpoch: 6, diverged: true}, true, true},
		"a split with an earlier round":   {restorePolicy{backupEpoch: 6, currentEpoch: 5, diverged: true}, true, true},
		"a split without a later round":   {restorePolicy{backupEpoch: 5, currentEpoch: 5, diverged: true}, false, false},
		"a split, only the backup reaped": {restorePolicy{backupEpoch: 5, diverged: true}, false, true},
		"a split, only the target reaped": {restorePolicy{currentEpoch: 5, diverged: true}, true, false},
	} {
		mayHaveReaped := test.policy.mayHaveReapedSince(vclock.TimeOf(time.UnixMilli(0)))
		missing := test.policy.missesDeletes()
		if mayHaveReaped != test.mayHaveReaped || missing != test.missing {
			t.Errorf("%s: the cluster may have reaped: %t; it misses deletes: %t", name, mayHaveReaped, missing)
		}
	}
}
