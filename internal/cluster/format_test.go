package cluster

import "testing"

// The numbers are on the wire, so changing or reusing one would break a rolling upgrade. Two kinds
// with the same number make this map literal fail to compile.
func TestKindNumbers(t *testing.T) {
	for kind, want := range map[Kind]uint8{
		KindHello:          1,
		KindForm:           2,
		KindDocument:       3,
		KindPush:           4,
		KindJoin:           5,
		KindBallot:         6,
		KindDone:           7,
		KindReplace:        8,
		KindRead:           16,
		KindMerge:          17,
		KindForward:        18,
		KindBucketEmpty:    32,
		KindBehind:         33,
		KindOwners:         34,
		KindReport:         35,
		KindTell:           36,
		KindRoots:          40,
		KindBranches:       41,
		KindLeaves:         42,
		KindKeys:           43,
		KindFetch:          44,
		KindRescan:         45,
		KindDirty:          46,
		KindEnd:            47,
		KindItems:          48,
		KindHas:            49,
		KindPage:           56,
		KindReapStep:       57,
		KindReapBarrier:    58,
		KindReapVouch:      59,
		KindReapDrop:       60,
		KindReapNumbers:    61,
		KindReapWitness:    62,
		KindTombstones:     63,
		KindBackupStanding: 64,
		KindBackupScan:     65,
		KindBackupCopies:   66,
		KindBackupItems:    67,
		KindScrub:          72,
		KindScrubNow:       73,
		KindTrace:          80,
	} {
		if uint8(kind) != want {
			t.Errorf("the kind that was released as number %d now has number %d", want, kind)
		}
	}
}
