package cluster

import "testing"

// The numbers are on the wire, so changing or reusing one would break a rolling upgrade. Two kinds
// with the same number make this map literal fail to compile.
func TestKindNumbers(t *testing.T) {
	for kind, want := range map[Kind]uint8{
		KindHello:           1,
		KindBootstrap:       2,
		KindDocument:        3,
		KindDocumentPush:    4,
		KindJoin:            5,
		KindBallot:          6,
		KindChangeProgress:  7,
		KindReplace:         8,
		KindRead:            16,
		KindMerge:           17,
		KindForward:         18,
		KindPrepare:         24,
		KindAccept:          25,
		KindPeek:            26,
		KindSubmit:          27,
		KindFloor:           28,
		KindUpdate:          19,
		KindCreateType:      20,
		KindReserveType:     21,
		KindBucketEmpty:     32,
		KindReplicaState:    33,
		KindOwnership:       34,
		KindHealthReport:    35,
		KindConsoleStatus:   36,
		KindStoreLag:        31,
		KindProbe:           37,
		KindHistory:         39,
		KindRoots:           40,
		KindBranches:        41,
		KindLeaves:          42,
		KindKeys:            43,
		KindFetch:           44,
		KindRescan:          45,
		KindDirty:           46,
		KindEndSession:      47,
		KindTransfer:        48,
		KindHintTransfer:    50,
		KindIndexCount:      52,
		KindIndexState:      53,
		KindIndexFetch:      54,
		KindIndexPage:       55,
		KindChanges:         88,
		KindChangedState:    89,
		KindHasVersions:     49,
		KindListPage:        56,
		KindReapStep:        57,
		KindReapBarrier:     58,
		KindReapVerify:      59,
		KindReapDrop:        60,
		KindReapEpochs:      61,
		KindReapClocks:      62,
		KindTombstones:      63,
		KindBackupState:     64,
		KindBackupScan:      65,
		KindBackupFetch:     66,
		KindRestoreTransfer: 67,
		KindScrub:           72,
		KindScrubNow:        73,
		KindTrace:           80,
		KindWitness:         84,
	} {
		if uint8(kind) != want {
			t.Errorf("the kind that was released as number %d now has number %d", want, kind)
		}
	}
}
