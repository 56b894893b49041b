package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/quorum"
	"cartwheel/vclock"
)

// A delete without a context, from 3 to 6, after a write a from 1 to 2, and another one, b.
func TestResolveDeletes(t *testing.T) {
	for _, c := range []struct {
		name        string
		acked       int // owners that had a
		looked      int // owners that the delete asks
		b           int // when b begins
		seen        int // when a read first showed the delete; 0: never
		unanswered  bool
		surely, may string
	}{
		{"it sees what a majority had", 2, 2, 9, 0, false, "a", "a"},
		{"it need not see what one owner had", 1, 2, 9, 0, false, "", "a"},
		{"fallbacks may have answered it", 2, 0, 9, 0, false, "", "a"},
		{"a write beside it may be gone", 2, 2, 5, 0, false, "a", "ab"},
		{"a write after it may not", 2, 2, 7, 0, false, "a", "a"},
		{"a write after somebody saw it done may not", 2, 2, 5, 4, false, "a", "a"},
		{"it may still be done, as nobody knows", 2, 2, 8, 0, true, "a", "ab"},
		{"it was done when it was seen, answered or not", 2, 2, 8, 7, true, "a", "a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := scripted().write('a', 1, 2, owners(c.acked)).write('b', c.b, c.b+1, owners(2)).write('d', 3, 6, owners(2))
			d := s.h.writes[id('d')]
			d.any, d.looked = true, c.looked
			if c.unanswered {
				d.acked = time.Time{}
			}
			var reads []*read
			if c.seen > 0 {
				reads = append(reads, &read{end: at(c.seen), found: map[vclock.RequestID]bool{d.id: true}})
			}
			s.h.resolveDeletes([]*write{s.h.writes[id('a')], s.h.writes[id('b')], d}, reads)
			if surely, may := letters(d.seen), letters(d.maybe); surely != c.surely || may != c.may {
				t.Errorf("it surely replaced %q and may have %q, want %q and %q", surely, may, c.surely, c.may)
			}
		})
	}
}

func letters(ids map[vclock.RequestID]bool) string {
	var all []string
	for id := range ids {
		all = append(all, string(id[:1]))
	}
	slices.Sort(all)
	return strings.Join(all, "")
}

func TestOwnersOfAPlan(t *testing.T) {
	for _, c := range []struct {
		nval, nodes int
		o           quorum.Options
		want        int
	}{
		{3, 5, quorum.Options{R: quorum.LevelQuorum}, 2},
		{3, 5, quorum.Options{R: quorum.LevelQuorum, Sloppy: true}, 0},
		{3, 5, quorum.Options{R: quorum.LevelQuorum, PR: quorum.LevelAll, Sloppy: true}, 3},
		{5, 3, quorum.Options{R: quorum.LevelAll}, 3},
		{3, 1, quorum.Options{R: quorum.LevelQuorum}, 1},
		{3, 3, quorum.Options{R: 1}, 1},
	} {
		if got := (plan{nval: c.nval, nodes: c.nodes}).owners(c.o); got != c.want {
			t.Errorf("n_val %d on %d nodes, %+v: got %d, want %d", c.nval, c.nodes, c.o, got, c.want)
		}
	}
}

// What a power cut takes from a page cache, and what from a disk.
func TestExcusedUnsynced(t *testing.T) {
	for _, c := range []struct {
		durable int
		want    bool
	}{{0, true}, {1, false}} {
		s := scripted().write('a', 1, 2, quorum.Receipt{Replicas: 2, Durable: c.durable, N: 3})
		s.h.losses = []loss{{at: at(3), unsynced: true}}
		if got := s.h.excused(s.h.writes[id('a')]); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
