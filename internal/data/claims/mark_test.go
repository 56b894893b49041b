package claims

import (
	"maps"
	"testing"

	"cartwheel/vclock"
)

func TestWhatMarksPromiseForAScope(t *testing.T) {
	for _, test := range []struct {
		marks                   marks
		east, cluster, anywhere Mark
	}{
		{marks{"east": OnMajority}, OnMajority, OnMinority, OnMinority},
		{marks{"east": OnMinority}, OnMinority, OnMinority, OnMinority},
		{marks{"west": OnMajority}, 0, OnMinority, OnMinority},
		{marks{"west": OnFallbacks}, 0, OnFallbacks, OnFallbacks},
		{marks{wholeCluster: OnMajority}, 0, OnMajority, OnMinority},
		{marks{"east": OnFallbacks, "west": OnMinority}, OnFallbacks, OnMinority, OnMinority},
		{marks{"east": OnMajority, wholeCluster: OnMajority}, OnMajority, OnMajority, OnMinority},
	} {
		for scope, mark := range map[string]Mark{"east": test.east, wholeCluster: test.cluster} {
			if got := test.marks.history(scope); got != (History{Since: longAgo, Mark: mark, Anywhere: test.anywhere}) {
				t.Errorf("%v: the scope %q gets %+v", test.marks, scope, got)
			}
		}
	}
}

func TestStoredFormOfMarks(t *testing.T) {
	all := marks{wholeCluster: OnFallbacks, "a": OnMinority, "b": OnMajority}
	const stored = "\x01\n\x02a\n\x03b"
	if got := string(all.encode()); got != stored {
		t.Errorf("the marks are stored as %q", got)
	}

	siblings := []vclock.Sibling{{Value: []byte("\x01a")}, {}, {Value: []byte(stored)}, {Value: []byte("\x02b")}}
	if got := marksOf(siblings); !maps.Equal(got, all) {
		t.Errorf("the merged marks are %v", got)
	}
}
