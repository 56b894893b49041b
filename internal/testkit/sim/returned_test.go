package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Each case says what a, b, ... had read, what an answer shows and what it must know, and which
// writes are back.
func TestReturned(t *testing.T) {
	for _, c := range []struct{ name, saw, shown, due, want string }{
		{"siblings", "a: b:", "a b", "", ""},
		{"beside what replaced it", "a: b:a", "a b", "", "a by b"},
		{"beside what replaced it later", "a: b:a c:b", "a c", "", "a by b"},
		{"beside one of two that replaced it", "a: b:a c:a", "a c", "", "a by c"},
		{"two are back", "a: b: c:ab", "a b c", "", "a by c, b by c"},
		{"alone, and what replaced it must be known", "a: b:a", "a", "b", "a by b"},
		{"alone, and the successor's successor must be known", "a: b:a c:b", "a", "c", "a by b"},
		{"alone, and nobody knows what replaced it", "a: b:a", "a", "", ""},
		{"a blind write replaces nothing", "a: b:", "a", "b", ""},
		{"gone", "a: b:a", "b", "a b", ""},
		{"deleted, and the tombstone is gone", "a: b:a", "", "b", ""},
		{"of an unknown write", "b:x", "x b", "", ""},
		{"repeated after it was acknowledged", "a!: b:a", "a b", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			writes := map[vclock.RequestID]*write{}
			for text := range strings.FieldsSeq(c.saw) {
				name, saw, _ := strings.Cut(text, ":")
				w := &write{id: id(name[0]), what: name[:1], seen: map[vclock.RequestID]bool{}}
				if strings.HasSuffix(name, "!") {
					w.again = at(1)
				}
				for _, s := range []byte(saw) {
					w.seen[id(s)] = true
				}
				writes[w.id] = w
			}
			shown, due := map[vclock.RequestID]bool{}, []*write(nil)
			for name := range strings.FieldsSeq(c.shown) {
				shown[id(name[0])] = true
			}
			for name := range strings.FieldsSeq(c.due) {
				due = append(due, writes[id(name[0])])
			}
			var got []string
			for _, b := range returned(writes, shown, due, at(9)) {
				got = append(got, b.old.what+" by "+b.by.what)
			}
			if text := strings.Join(got, ", "); text != c.want {
				t.Errorf("got %q, want %q", text, c.want)
			}
		})
	}
}

// What a history must know, and when.
func TestComebacks(t *testing.T) {
	// replaced is a write that another one replaced from 3 to 4.
	replaced := func() *script { return scripted().write('a', 1, 2, owners(2)).write('b', 3, 4, owners(2), 'a') }
	hinted := quorum.Receipt{Replicas: 2, Primaries: 1, Fallbacks: 1, Durable: 2, N: 3}
	for _, c := range []struct {
		name  string
		s     *script
		where string // that a write is back; "": none is
	}{
		{"it stays replaced", replaced().read(5, 6, owners(2), false, 'b').ends('b'), ""},
		{"in the end, beside the new one", replaced().ends('a', 'b'), "the final state"},
		{"in the end, instead of the new one", replaced().ends('a'), "the final state"},
		{"in a read", replaced().read(5, 6, owners(2), false, 'a').ends('b'), "read 5"},
		{"in a read at the same time", replaced().read(3, 6, owners(2), false, 'a').ends('b'), ""},
		{"in a read at the same time, beside the new one", replaced().read(3, 6, owners(2), false, 'a', 'b').ends('b'), "read 3"},
		{"in a read of one replica", replaced().read(5, 6, owners(1), false, 'a').ends('b'), ""},
		{"in a read of one replica, beside the new one", replaced().read(5, 6, owners(1), false, 'a', 'b').ends('b'), "read 5"},
		{"in a read, and a fallback has the new one", scripted().write('a', 1, 2, owners(2)).write('b', 3, 4, hinted, 'a').read(5, 6, owners(2), false, 'a').ends('b'), ""},
		{"in a read after a disk lost the new one", replaced().lose(5, 0, false).read(6, 7, owners(2), false, 'a').ends('b'), ""},
		{"in the end, and the only disk with the new one lost it", scripted().write('a', 1, 2, owners(2)).write('b', 3, 4, owners(1), 'a').lose(5, 0, false).ends('a'), ""},
		{"told once", replaced().read(5, 6, owners(2), false, 'a').read(7, 8, owners(2), false, 'a').ends('a'), "read 5"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var final vclock.Object
			for _, id := range c.s.final {
				final.Siblings = append(final.Siblings, vclock.Sibling{RequestID: id})
			}
			bad, _ := c.s.h.Check(map[ring.Key]vclock.Object{c.s.key: final})
			bad = slices.DeleteFunc(bad, func(text string) bool { return !strings.Contains(text, "is back") })
			if c.where == "" && len(bad) > 0 || c.where != "" && (len(bad) != 1 || !strings.Contains(bad[0], c.where)) {
				t.Errorf("got %q, want one of %q", bad, c.where)
			}
		})
	}
}

// The message names the key, both writes with where and when they were sent, and who saw it.
func TestComebackTells(t *testing.T) {
	s := scripted().write('a', 1, 2, owners(2)).write('b', 3, 4, owners(2), 'a').ends('a', 'b')
	s.h.writes[id('a')].tries = []try{{"n1", at(1)}, {"n2", at(1).Add(500 * time.Millisecond)}}
	bad, _ := s.h.Check(map[ring.Key]vclock.Object{s.key: {Siblings: []vclock.Sibling{{RequestID: id('a')}, {RequestID: id('b')}}}})
	want := fmt.Sprintf("key k0: write a (sent to n1 at %s, sent to n2 at %s, acknowledged at", at(1).Format(moment), at(1).Add(500*time.Millisecond).Format(moment))
	if len(bad) != 1 || !strings.HasPrefix(bad[0], want) || !strings.Contains(bad[0], "replaced by write b") {
		t.Errorf("got %q, want %q...", bad, want)
	}
}
