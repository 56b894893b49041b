package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/quorum"
	"cartwheel/vclock"
)

// In each case, write a runs from second 1 to 2, a delete without a context runs from 3 to 6, and
// write b starts at a varying time.
func TestResolveDeletes(t *testing.T) {
	for _, c := range []struct {
		name              string
		acked             int // owners that acknowledged a
		ownersRead        int // owners that the delete reads
		b                 int // the second at which b starts
		seen              int // the second at which a read first saw the delete, or 0
		unacknowledged    bool
		certain, possible string
	}{
		{"replaces a write that a majority had", 2, 2, 9, 0, false, "a", "a"},
		{"may miss a write that one owner had", 1, 2, 9, 0, false, "", "a"},
		{"may have read only fallback nodes", 2, 0, 9, 0, false, "", "a"},
		{"may replace a concurrent write", 2, 2, 5, 0, false, "a", "ab"},
		{"cannot replace a later write", 2, 2, 7, 0, false, "a", "a"},
		{"cannot replace a write that starts after a read saw the delete", 2, 2, 5, 4, false, "a", "a"},
		{"an unacknowledged delete may take effect at any time", 2, 2, 8, 0, true, "a", "ab"},
		{"an unacknowledged delete has taken effect once a read sees it", 2, 2, 8, 7, true, "a", "a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScript().write('a', 1, 2, ownerReceipt(c.acked)).write('b', c.b, c.b+1, ownerReceipt(2)).write('d', 3, 6, ownerReceipt(2))
			d := s.h.writes[testID('d')]
			d.deletesAll, d.minOwnersRead = true, c.ownersRead
			if c.unacknowledged {
				d.acked = time.Time{}
			}
			var reads []*read
			if c.seen > 0 {
				reads = append(reads, &read{end: atSecond(c.seen), found: map[vclock.RequestID]bool{d.id: true}})
			}
			s.h.resolveDeletes([]*write{s.h.writes[testID('a')], s.h.writes[testID('b')], d}, reads)
			if certain, possible := sortedNames(d.replaces), sortedNames(d.mayReplace); certain != c.certain || possible != c.possible {
				t.Errorf("the delete replaces %q and may replace %q, want %q and %q", certain, possible, c.certain, c.possible)
			}
		})
	}
}

// sortedNames concatenates the one-letter names of the given test ids in sorted order.
func sortedNames(ids map[vclock.RequestID]bool) string {
	var all []string
	for id := range ids {
		all = append(all, string(id[:1]))
	}
	slices.Sort(all)
	return strings.Join(all, "")
}

func TestMinOwnersRead(t *testing.T) {
	for _, c := range []struct {
		nval, nodes int
		o           quorum.Options
		want        int
	}{
		{3, 5, quorum.Options{R: quorum.LevelQuorum}, 2},
		{3, 5, quorum.Options{R: quorum.LevelQuorum, Sloppy: true}, 2},
		{3, 5, quorum.Options{R: quorum.LevelAll, Sloppy: true}, 2},
		{3, 5, quorum.Options{R: 1, W: 2, Sloppy: true}, 1},
		{3, 5, quorum.Options{R: 1, W: 1, Sloppy: true}, 0},
		{3, 5, quorum.Options{R: quorum.LevelQuorum, PR: quorum.LevelAll, Sloppy: true}, 3},
		{5, 3, quorum.Options{R: quorum.LevelAll}, 3},
		{3, 1, quorum.Options{R: quorum.LevelQuorum}, 1},
		{3, 3, quorum.Options{R: 1}, 1},
	} {
		if got := (plan{nval: c.nval, nodes: c.nodes}).minOwnersRead(c.o); got != c.want {
			t.Errorf("n_val %d on %d nodes, %+v: got %d, want %d", c.nval, c.nodes, c.o, got, c.want)
		}
	}
}

// A power cut excuses the loss of a write only if no replica had synced it.
func TestPowerCutExcusesOnlyUnsyncedWrites(t *testing.T) {
	for _, c := range []struct {
		durable int
		want    bool
	}{{0, true}, {1, false}} {
		s := newScript().write('a', 1, 2, quorum.Receipt{Replicas: 2, Durable: c.durable, N: 3})
		s.h.losses = []loss{{at: atSecond(3), unsynced: true}}
		if got := s.h.mayBeLost(s.h.writes[testID('a')]); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
