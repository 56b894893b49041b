package sim

import (
	"strings"
	"testing"

	"cartwheel/vclock"
)

func TestCheckQueries(t *testing.T) {
	// Write a has the terms 0 and 10. Write b replaces it from second 4 to 5, and has the terms 0 and 20.
	h := newScript().write('a', 1, 2, ownerReceipt(2)).write('b', 4, 5, ownerReceipt(2), 'a').h
	a, b := h.writes[testID('a')], h.writes[testID('b')]
	a.terms, a.isMajority, b.terms, b.isMajority = []int64{0, 10}, true, []int64{0, 20}, true
	for _, c := range []struct {
		name       string
		start, end int
		limit      int
		terms      []int64
		object     byte // the write in the objects of the hits, or 0 for a query without values
		want       string
	}{
		{"before the replacement", 3, 3, 0, []int64{0, 10}, 'a', ""},
		{"during the replacement", 3, 4, 0, []int64{10, 20}, 0, ""},
		{"after the replacement", 6, 7, 0, []int64{0, 20}, 'b', ""},
		{"a full page", 6, 7, 1, []int64{0}, 0, ""},
		{"a short page", 6, 7, 2, []int64{0}, 0, "misses the term 20"},
		{"a gap in a full page", 6, 7, 1, []int64{20}, 0, "misses the term 0"},
		{"a removed term", 6, 7, 0, []int64{0, 10, 20}, 0, "returns the removed term 10"},
		{"a future term", 3, 3, 0, []int64{0, 10, 20}, 0, "which no value had"},
		{"a replaced object", 6, 7, 1, []int64{0}, 'a', "although it was replaced"},
		{"a duplicate", 6, 7, 0, []int64{0, 0, 20}, 0, "repeated or out of order"},
		{"too many hits", 6, 7, 1, []int64{0, 20}, 0, "exceed the limit"},
		{"beyond the range", 6, 7, 0, []int64{0, 20, 101}, 0, "outside the range"},
	} {
		p := &indexPage{bucket: a.key.Bucket, high: 100, limit: c.limit, values: c.object != 0, start: atSecond(c.start), end: atSecond(c.end)}
		for _, term := range c.terms {
			p.hits = append(p.hits, indexHit{termKey: termKey{term, a.key.Key}, writes: map[vclock.RequestID]bool{testID(c.object): true}})
		}
		violations, _ := h.checkQueries([]*indexPage{p})
		if got := p.checkOrder() + strings.Join(violations, "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got the violations %q, want %q", c.name, got, c.want)
		}
	}
}
