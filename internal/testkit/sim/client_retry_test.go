package sim

import (
	"strings"
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestCheckResentWrites(t *testing.T) {
	// In the base case, all owners acknowledge a write from second 1 to 2. Another write replaces
	// it from 3 to 4, and the client resends it at 5. The last data loss was at 0.
	type setting struct {
		receipt            quorum.Receipt
		sentOnce           bool
		replacedBy         string
		resentAt, lastLoss int
		final              string
	}
	base := setting{receipt: ownerReceipt(3), sentOnce: true, replacedBy: "b", resentAt: 5, final: "a"}
	for name, c := range map[string]struct {
		change   func(*setting)
		checked  int
		violated bool
	}{
		"resurrected":                   {func(*setting) {}, 1, true},
		"stays replaced":                {func(s *setting) { s.final = "b" }, 1, false},
		"an owner did not have it":      {func(s *setting) { s.receipt = ownerReceipt(2) }, 1, true},
		"a node may have retried it":    {func(s *setting) { s.sentOnce = false }, 0, false},
		"never replaced":                {func(s *setting) { s.replacedBy = "" }, 0, false},
		"resent before it was replaced": {func(s *setting) { s.resentAt = 3 }, 0, false},
		"data has been lost since":      {func(s *setting) { s.lastLoss = 2 }, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := base
			c.change(&s)
			key := retryClientKey(0)
			a := &write{id: historyID("a"), key: key, start: atSecond(1), acked: atSecond(2), receipt: s.receipt,
				description: "write a", resentAt: atSecond(s.resentAt)}
			b := &write{id: historyID("b"), key: key, start: atSecond(3), acked: atSecond(4),
				replaces: map[vclock.RequestID]bool{historyID(strings.Replace(s.replacedBy, "b", "a", 1)): true}}
			final := map[ring.Key]vclock.Object{key: withIDsFromValues(vclock.Object{Siblings: []vclock.Sibling{{Value: []byte(s.final)}}})}
			violations,
				checked := checkResentWrites([]*idempotentWrite{{write: a, sentOnce: s.sentOnce}}, []*write{a, b}, final, atSecond(s.lastLoss))
			if checked != c.checked || (len(violations) > 0) != c.violated {
				t.Errorf("checked %d writes, got %q", checked, violations)
			}
		})
	}
}

func TestParseReceipt(t *testing.T) {
	r, err := parseReceipt("replicas=3 primaries=2 fallbacks=1 durable=3 n=3 ring=1 lossy=true")
	if want := (quorum.Receipt{Replicas: 3, Primaries: 2, Fallbacks: 1, Durable: 3, N: 3, Ring: 1}); err != nil || r != want {
		t.Errorf("got %+v, %v", r, err)
	}
	if _, err := parseReceipt("replicas=3"); err == nil {
		t.Error("an incomplete receipt is accepted")
	}
}
