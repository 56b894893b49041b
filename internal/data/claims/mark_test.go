package claims

import (
	"maps"
	"testing"

	"cartwheel/vclock"
)

func TestWhatMarksPromiseForAScope(t *testing.T) {
	for _, test := range []struct {
		marks         marks
		east, cluster Mark
	}{
		{marks{}, 0, 0},
		{marks{"east": OnMajority}, OnMajority, OnMinority},
		{marks{"east": OnMinority}, OnMinority, OnMinority},
		{marks{"west": OnMajority}, OnOtherOwners, OnMinority},
		{marks{"west": OnFallbacks}, OnFallbacks, OnFallbacks},
		{marks{wholeCluster: OnMajority}, OnOtherOwners, OnMajority},
		{marks{"east": OnFallbacks, "west": OnMinority}, OnOtherOwners, OnMinority},
		{marks{"east": OnMajority, wholeCluster: OnMajority}, OnMajority, OnMajority},
	} {
		if east, cluster := test.marks.in("east"), test.marks.in(wholeCluster); east != test.east || cluster != test.cluster {
			t.Errorf("%v: got %d for the zone, and %d for the cluster", test.marks, east, cluster)
		}
	}
}

func TestStoredFormOfMarks(t *testing.T) {
	all := marks{wholeCluster: OnFallbacks, "a": OnMinority, "b": OnMajority}
	const stored = "\x01\n\x03a\n\x04b"
	if got := string(all.encode()); got != stored {
		t.Errorf("the marks are stored as %q", got)
	}

	siblings := []vclock.Sibling{{Value: []byte("\x01a")}, {}, {Value: []byte(stored)}, {Value: []byte("\x03b")}}
	if got := marksOf(siblings); !maps.Equal(got, all) {
		t.Errorf("the merged marks are %v", got)
	}
}
