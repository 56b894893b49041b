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

// Each case lists what the client of each write had read ("b:a" means that b replaces a, and "a!"
// that a was resent), the writes in a response, the writes that the response must know, and the
// expected resurrections.
func TestFindResurrections(t *testing.T) {
	for _, c := range []struct{ name, replaces, shown, mustKnow, want string }{
		{"siblings", "a: b:", "a b", "", ""},
		{"together with its replacement", "a: b:a", "a b", "", "a by b"},
		{"together with an indirect replacement", "a: b:a c:b", "a c", "", "a by b"},
		{"together with one of two replacements", "a: b:a c:a", "a c", "", "a by c"},
		{"two resurrections", "a: b: c:ab", "a b c", "", "a by c, b by c"},
		{"alone, and the response must know the replacement", "a: b:a", "a", "b", "a by b"},
		{"alone, and the response must know an indirect replacement", "a: b:a c:b", "a", "c", "a by b"},
		{"alone, and the response need not know the replacement", "a: b:a", "a", "", ""},
		{"a blind write replaces nothing", "a: b:", "a", "b", ""},
		{"stays replaced", "a: b:a", "b", "a b", ""},
		{"deleted, and the tombstone is gone", "a: b:a", "", "b", ""},
		{"an unknown write is ignored", "b:x", "x b", "", ""},
		{"resent after it was acknowledged", "a!: b:a", "a b", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			writes := map[vclock.RequestID]*write{}
			for text := range strings.FieldsSeq(c.replaces) {
				name, replaces, _ := strings.Cut(text, ":")
				w := &write{id: testID(name[0]), description: name[:1], replaces: map[vclock.RequestID]bool{}}
				if strings.HasSuffix(name, "!") {
					w.resentAt = atSecond(1)
				}
				for _, s := range []byte(replaces) {
					w.replaces[testID(s)] = true
				}
				writes[w.id] = w
			}
			shown, mustKnow := map[vclock.RequestID]bool{}, []*write(nil)
			for name := range strings.FieldsSeq(c.shown) {
				shown[testID(name[0])] = true
			}
			for name := range strings.FieldsSeq(c.mustKnow) {
				mustKnow = append(mustKnow, writes[testID(name[0])])
			}
			var got []string
			for _, b := range findResurrections(writes, shown, mustKnow, atSecond(9)) {
				got = append(got, b.old.description+" by "+b.replacedBy.description)
			}
			if text := strings.Join(got, ", "); text != c.want {
				t.Errorf("got %q, want %q", text, c.want)
			}
		})
	}
}

// Check must report a replaced write unless the quorums or a data loss allow it to appear.
func TestCheckReportsResurrections(t *testing.T) {
	// replaced returns a script in which b replaces a between the seconds 3 and 4.
	replaced := func() *script {
		return newScript().write('a', 1, 2, ownerReceipt(2)).write('b', 3, 4, ownerReceipt(2), 'a')
	}
	hinted := quorum.Receipt{Replicas: 2, Primaries: 1, Fallbacks: 1, Durable: 2, N: 3}
	for _, c := range []struct {
		name  string
		s     *script
		where string // where the resurrection must be reported, or "" for nowhere
	}{
		{"stays replaced", replaced().read(5, 6, ownerReceipt(2), false, 'b').endsWith('b'), ""},
		{"in the final state, with the new value", replaced().endsWith('a', 'b'), "the final state"},
		{"in the final state, instead of the new value", replaced().endsWith('a'), "the final state"},
		{"in a read", replaced().read(5, 6, ownerReceipt(2), false, 'a').endsWith('b'), "read 5"},
		{"in a concurrent read", replaced().read(3, 6, ownerReceipt(2), false, 'a').endsWith('b'), ""},
		{"in a concurrent read, with the new value", replaced().read(3, 6, ownerReceipt(2), false, 'a', 'b').endsWith('b'), "read 3"},
		{"in a read of one replica", replaced().read(5, 6, ownerReceipt(1), false, 'a').endsWith('b'), ""},
		{"in a read of one replica, with the new value", replaced().read(5, 6, ownerReceipt(1), false, 'a', 'b').endsWith('b'), "read 5"},
		{"in a read, and a fallback node has the new value",
			newScript().write('a', 1, 2, ownerReceipt(2)).write('b', 3, 4, hinted, 'a').read(5, 6, ownerReceipt(2), false, 'a').endsWith('b'), ""},
		{"in a read after a disk lost the new value", replaced().addLoss(5, 0, false).read(6, 7, ownerReceipt(2), false, 'a').endsWith('b'), ""},
		{"in the final state, after the only replica of the new value was lost",
			newScript().write('a', 1, 2, ownerReceipt(2)).write('b', 3, 4, ownerReceipt(1), 'a').addLoss(5, 0, false).endsWith('a'), ""},
		{"reported once", replaced().read(5, 6, ownerReceipt(2), false, 'a').read(7, 8, ownerReceipt(2), false, 'a').endsWith('a'), "read 5"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var final vclock.Object
			for _, id := range c.s.final {
				final.Siblings = append(final.Siblings, vclock.Sibling{RequestID: id})
			}
			violations, _ := c.s.h.Check(map[ring.Key]vclock.Object{c.s.key: final})
			violations = slices.DeleteFunc(violations, func(text string) bool { return !strings.Contains(text, "was resurrected") })
			if c.where == "" && len(violations) > 0 || c.where != "" && (len(violations) != 1 || !strings.Contains(violations[0], c.where)) {
				t.Errorf("got %q, want one of %q", violations, c.where)
			}
		})
	}
}

// The message names the key, both writes, and where and when the old write was sent.
func TestResurrectionMessage(t *testing.T) {
	s := newScript().write('a', 1, 2, ownerReceipt(2)).write('b', 3, 4, ownerReceipt(2), 'a').endsWith('a', 'b')
	s.h.writes[testID('a')].attempts = []attempt{{"n1", atSecond(1)}, {"n2", atSecond(1).Add(500 * time.Millisecond)}}
	violations, _ := s.h.Check(map[ring.Key]vclock.Object{s.key: {Siblings: []vclock.Sibling{{RequestID: testID('a')}, {RequestID: testID('b')}}}})
	want := fmt.Sprintf("key k0: write a (sent to n1 at %s, sent to n2 at %s, acknowledged at",
		atSecond(1).Format(timeFormat), atSecond(1).Add(500*time.Millisecond).Format(timeFormat))
	if len(violations) != 1 || !strings.HasPrefix(violations[0], want) || !strings.Contains(violations[0], "replaced by write b") {
		t.Errorf("got %q, want %q...", violations, want)
	}
}
