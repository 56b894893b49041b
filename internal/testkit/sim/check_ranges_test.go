package sim

import (
	"slices"
	"strings"
	"testing"

	"cartwheel/quorum"
	"cartwheel/vclock"
)

func TestCheckRangeReads(t *testing.T) {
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
		p := &rangeRead{typ: a.key.Type, bucket: a.key.Bucket, field: headerField, high: 100, limit: c.limit, values: c.object != 0,
			start: atSecond(c.start), end: atSecond(c.end)}
		for _, term := range c.terms {
			p.hits = append(p.hits, rangeHit{termKey: termKey{term, a.key.Key}, writes: map[vclock.RequestID]bool{testID(c.object): true}})
		}
		violations, _ := h.checkRangeReads([]*rangeRead{p}, nil)
		if got := p.checkOrder() + strings.Join(violations, "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got the violations %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCheckReadsOfKeys(t *testing.T) {
	// Write a is acknowledged at second 2, and the delete b replaces it from second 4 to 5. Only fallback nodes have them.
	onFallbacks := quorum.Receipt{N: 3, Replicas: 2, Fallbacks: 2, Durable: 2}
	h := newScript().write('a', 1, 2, onFallbacks).write('b', 4, 5, onFallbacks, 'a').h
	a, b := h.writes[testID('a')], h.writes[testID('b')]
	a.isMajority, b.isMajority, b.deleted = true, true, true

	key := []rangeHit{newKeyHit(a.key.Key, nil)}
	keyWithValue := []rangeHit{newKeyHit(a.key.Key, []vclock.RequestID{a.id})}
	for name, c := range map[string]struct {
		second int
		read   rangeRead
		want   string
	}{
		"a live key":             {3, rangeRead{hits: key}, ""},
		"a missed key":           {3, rangeRead{}, "misses the term"},
		"another prefix":         {3, rangeRead{prefix: "other"}, ""},
		"a missed key in a gap":  {3, rangeRead{gaps: []uint16{7}}, ""},
		"a gap elsewhere":        {3, rangeRead{gaps: []uint16{8}}, "misses the term"},
		"a deleted key":          {6, rangeRead{hits: key}, "returns the removed term"},
		"a deleted key in a gap": {6, rangeRead{hits: key, gaps: []uint16{7}}, ""},
		"a value":                {3, rangeRead{hits: keyWithValue, values: true}, ""},
		"a missed value":         {3, rangeRead{hits: key, values: true}, "misses the value"},
		"a right count":          {3, rangeRead{kind: keyCounting, count: 1}, ""},
		"a low count":            {3, rangeRead{kind: keyCounting}, "want 1 to 1"},
		"a high count":           {6, rangeRead{kind: keyCounting, count: 1}, "want 0 to 0"},
		"a bucket":               {3, rangeRead{kind: bucketList, hits: []rangeHit{newKeyHit(a.key.Bucket, nil)}}, ""},
		"a missed bucket":        {3, rangeRead{kind: bucketList}, "misses the term"},
		"a dropped value":        {3, rangeRead{kind: prefixDrop, hits: keyWithValue, values: true}, ""},
		"a value after its drop": {3, rangeRead{kind: prefixDrop, hits: key, values: true}, "misses the value"},
	} {
		p := &c.read
		p.typ, p.bucket, p.start, p.end = a.key.Type, a.key.Bucket, atSecond(c.second), atSecond(c.second)

		violations, _ := h.checkRangeReads([]*rangeRead{p}, func(string) uint16 { return 7 })
		if got := strings.Join(violations, "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got the violations %q, want %q", name, got, c.want)
		}
	}
}

// reportRangeReads prints how many range reads were checked. In a long run, each kind must have had to find a value.
func reportRangeReads(t *testing.T, counts map[string]int, histories int64) {
	if len(counts) == 0 {
		return
	}
	t.Attr("ranges", formatCounts(counts))

	for _, kind := range append(slices.Clone(randomReadKinds), prefixDrop) {
		if histories >= 30 && counts[requiredOf(kind)] == 0 {
			t.Errorf("the histories tested too little: no %s had to find a value", kind)
		}
	}
}
