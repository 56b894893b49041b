package sim

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"strings"
	"testing"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// atSecond returns the time of the given second of a scripted history.
func atSecond(seconds int) time.Time { return time.Unix(int64(1000+seconds), 0) }

// script builds a history of one key with explicit request times, to test the checker.
type script struct {
	h     *History
	key   ring.Key
	final []vclock.RequestID
}

func newScript() *script { return &script{h: newHistory(plan{nodes: 3}), key: clientKey(0)} }

func testID(name byte) vclock.RequestID { return vclock.RequestID{name} }

// ownerReceipt returns the receipt of a request in which n of 3 owners took part.
func ownerReceipt(n int) quorum.Receipt {
	return quorum.Receipt{Replicas: n, Primaries: n, Durable: n, N: 3}
}

// write adds a write that replaces the writes in seen, and is acknowledged at end with the receipt
// r.
func (s *script) write(name byte, start, end int, r quorum.Receipt, seen ...byte) *script {
	w := s.h.recordWrite(write{id: testID(name), key: s.key, start: atSecond(start), replaces: map[vclock.RequestID]bool{},
		description: "write " + string(name)})
	for _, n := range seen {
		w.replaces[testID(n)] = true
	}
	w.acked, w.receipt = atSecond(end), r
	return s
}

// read adds a read that returned the writes in found.
func (s *script) read(start, end int, r quorum.Receipt, repaired bool, found ...byte) *script {
	m := map[vclock.RequestID]bool{}
	for _, n := range found {
		m[testID(n)] = true
	}
	s.h.recordRead(read{key: s.key, found: m, start: atSecond(start), end: atSecond(end), receipt: r, repaired: repaired,
		description: fmt.Sprintf("read %d", start)})
	return s
}

// addLoss adds a data loss at the second when. convergedAt is the second of the last convergence,
// or 0 if there was none.
func (s *script) addLoss(when, convergedAt int, othersUp bool) *script {
	l := loss{at: atSecond(when), othersUp: othersUp}
	if convergedAt > 0 {
		l.convergedAt = atSecond(convergedAt)
	}
	s.h.losses = append(s.h.losses, l)
	return s
}

// endsWith sets the writes that the final object contains.
func (s *script) endsWith(names ...byte) *script {
	for _, n := range names {
		s.final = append(s.final, testID(n))
	}
	return s
}

func TestHistoryCheck(t *testing.T) {
	hinted := quorum.Receipt{Replicas: 2, Primaries: 1, Fallbacks: 1, Durable: 2, N: 3}
	for _, c := range []struct {
		name string
		s    *script
		want string // a substring of the only violation, or "" for none
	}{
		{"nothing happens", newScript(), ""},
		{"a write survives", newScript().write('a', 1, 2, ownerReceipt(2)).endsWith('a'), ""},
		{"a write is lost", newScript().write('a', 1, 2, ownerReceipt(2)), "is lost: write a"},
		{"a hinted write is lost", newScript().write('a', 1, 2, hinted), "is lost: write a"},
		{"replaced by a client that had read it",
			newScript().write('a', 1, 2, ownerReceipt(2)).write('b', 3, 4, ownerReceipt(2), 'a').endsWith('b'), ""},
		{"replaced blindly", newScript().write('a', 1, 2, ownerReceipt(2)).write('b', 3, 4, ownerReceipt(2)).endsWith('b'), "is lost: write a"},
		{"a disk loss excuses a write with one replica", newScript().write('a', 1, 2, ownerReceipt(1)).addLoss(3, 0, true), ""},
		{"a disk loss does not excuse a write with two replicas",
			newScript().write('a', 1, 2, ownerReceipt(2)).addLoss(3, 0, false), "is lost: write a"},
		{"a loss before the write", newScript().addLoss(1, 0, false).write('a', 2, 3, ownerReceipt(1)), "is lost: write a"},
		{"converged before the loss", newScript().write('a', 1, 2, ownerReceipt(1)).addLoss(5, 3, false), "is lost: write a"},

		{"R=2 must see W=2",
			newScript().write('a', 1, 2, ownerReceipt(2)).endsWith('a').read(3, 4, ownerReceipt(2), false), "read 3 does not see write a"},
		{"R=2 may miss W=1", newScript().write('a', 1, 2, ownerReceipt(1)).endsWith('a').read(3, 4, ownerReceipt(2), false), ""},
		{"R=3 must see W=1", newScript().write('a', 1, 2, ownerReceipt(1)).endsWith('a').read(3, 4, ownerReceipt(3), false), "does not see write a"},
		{"a fallback node does not count towards the overlap",
			newScript().write('a', 1, 2, hinted).endsWith('a').read(3, 4, ownerReceipt(2), false), ""},
		{"not acknowledged yet", newScript().write('a', 1, 4, ownerReceipt(2)).endsWith('a').read(3, 5, ownerReceipt(2), false), ""},
		{"a later write does not excuse a stale read",
			newScript().write('a', 1, 2, ownerReceipt(2)).write('b', 5, 6, ownerReceipt(2), 'a').endsWith('b').
				read(3, 4, ownerReceipt(2), false, 'b'), "does not see write a"},
		{"a loss with the other nodes up", newScript().write('a',
			1, 2, ownerReceipt(2)).endsWith('a').addLoss(3, 0, true).read(4, 5, ownerReceipt(2), false), "does not see write a"},
		{"a loss of the only replica with the other nodes up",
			newScript().write('a', 1, 2, ownerReceipt(1)).endsWith('a').addLoss(3, 0, true).read(4, 5, ownerReceipt(3), false), ""},
		{"a loss during other faults",
			newScript().write('a', 1, 2, ownerReceipt(2)).endsWith('a').addLoss(3, 0, false).read(4, 5, ownerReceipt(2), false), ""},
		{"a loss after the read", newScript().write('a',
			1, 2, ownerReceipt(2)).endsWith('a').read(3, 4, ownerReceipt(2), false).addLoss(6, 0, false), "does not see write a"},

		{"non-monotonic read after a repairing read", newScript().write('a', 1, 9, ownerReceipt(1)).endsWith('a').read(2,
			3, ownerReceipt(2), true, 'a').read(4, 5, ownerReceipt(2), false), "does not see 61000000, which read 2 saw"},
		{"non-monotonic read after an ordinary read", newScript().write('a',
			1, 9, ownerReceipt(1)).endsWith('a').read(2, 3, ownerReceipt(2), false, 'a').read(4, 5, ownerReceipt(2), false), ""},
		{"concurrent reads", newScript().write('a',
			1, 9, ownerReceipt(1)).endsWith('a').read(2, 5, ownerReceipt(2), true, 'a').read(4, 5, ownerReceipt(2), false), ""},
		{"reads without overlapping quorums", newScript().write('a',
			1, 9, ownerReceipt(1)).endsWith('a').read(2, 3, ownerReceipt(2), true, 'a').read(4, 5, ownerReceipt(1), false), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var o vclock.Object
			for _, id := range c.s.final {
				o.Siblings = append(o.Siblings, vclock.Sibling{RequestID: id})
			}
			violations, _ := c.s.h.Check(map[ring.Key]vclock.Object{c.s.key: o})
			if c.want == "" && len(violations) > 0 || c.want != "" && (len(violations) != 1 || !strings.Contains(violations[0], c.want)) {
				t.Errorf("got %q, want %q", violations, c.want)
			}
		})
	}
}

func TestCheckDotsFindsReusedDotsAndUnknownValues(t *testing.T) {
	h := newHistory(plan{nodes: 3})
	for _, n := range []byte{'a', 'b'} {
		h.recordWrite(write{id: testID(n), key: clientKey(0)})
		h.checkDots(clientKey(0), vclock.Object{Siblings: []vclock.Sibling{{Dot: vclock.Dot{Counter: 1}, RequestID: testID(n)}}})
	}
	h.checkDots(clientKey(1), vclock.Object{Siblings: []vclock.Sibling{{Dot: vclock.Dot{Counter: 1}, RequestID: testID('x')}}})
	violations, _ := h.Check(nil)
	if len(violations) != 2 || !strings.Contains(violations[0], "was used for two writes") || !strings.Contains(violations[1], "never written") {
		t.Errorf("got %q", violations)
	}
}

func TestPlanIsDeterministic(t *testing.T) {
	seen := map[int]int{}
	for seed := range uint64(200) {
		p, again := newPlan(seed, Ordinary, rand.New(rand.NewPCG(seed, 0))), newPlan(seed, Ordinary, rand.New(rand.NewPCG(seed, 0)))
		if p != again {
			t.Fatalf("seed %d: %v and %v", seed, p, again)
		}
		if p.longPartition >= p.roundDuration {
			t.Errorf("%v: the partition outlasts the round", p)
		}
		seen[p.nodes]++
	}
	if seen[3] == 0 || seen[4] == 0 || seen[5] == 0 {
		t.Errorf("clusters by size: %v", seen)
	}
}

func TestFlipBit(t *testing.T) {
	dir := t.TempDir()
	rng := rand.New(rand.NewPCG(1, 1))
	if done, err := flipBit(dir, rng); done || err != nil {
		t.Errorf("without a table: %v, %v", done, err)
	}
	table := filepath.Join(dir, objectsDir, "000001.sst")
	data := []byte("head write 01 of c1 at n1 (w=2) tail")
	if err := os.MkdirAll(filepath.Dir(table), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(table, data, 0o644); err != nil {
		t.Fatal(err)
	}
	if done, err := flipBit(dir, rng); !done || err != nil {
		t.Fatalf("%v, %v", done, err)
	}
	got, err := os.ReadFile(table)
	if err != nil {
		t.Fatal(err)
	}
	differ := 0
	for i := range data {
		if got[i] != data[i] {
			differ++
			if from := valuePattern.FindIndex(data)[0]; i < from || i >= from+valuePatternBytes {
				t.Errorf("byte %d is outside valuePattern", i)
			}
		}
	}
	if differ != 1 || len(got) != len(data) {
		t.Errorf("%q became %q", data, got)
	}
}
