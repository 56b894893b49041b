package sim

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestCommitLogFollowsTheChangesOfAKey(t *testing.T) {
	for _, test := range []struct {
		name        string
		startsEmpty bool
		changes     [][2]uint64 // the old and the new digest
		want        string      // a part of the violation, or ""
	}{
		{"written, dropped and written again", true, [][2]uint64{{0, 1}, {1, 2}, {2, 0}, {0, 3}}, ""},
		{"record of an earlier process", false, [][2]uint64{{1, 2}}, ""},
		{"unreported record", true, [][2]uint64{{1, 2}}, "has not reported"},
		{"dropped record returns", false, [][2]uint64{{1, 0}, {1, 2}}, "has not reported"},
		{"created twice", false, [][2]uint64{{0, 1}, {0, 2}}, "for missing"},
		{"older record returns", false, [][2]uint64{{1, 2}, {1, 3}}, "has hidden"},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := ""
			log := newCommitLog("n1", test.startsEmpty, func(format string, args ...any) { got = fmt.Sprintf(format, args...) })
			for _, digests := range test.changes {
				change := storage.Change{Key: storage.Key{Name: "k"}, Old: digests[0], New: digests[1]}
				log.checkChange(change, vclock.Object{}, vclock.Object{})
			}

			if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
				t.Errorf("got the violation %q, want %q", got, test.want)
			}
		})
	}
}
