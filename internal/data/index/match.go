package index

import (
	"time"

	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/resolve"
	"cartwheel/vclock"
)

// visibility says which siblings of an object a read shows. The numbers are part of the protocol.
type visibility uint8

const (
	allLive       visibility = iota // every value
	lastWriteWins                   // the latest value, unless a delete is later
	latestLive                      // the latest value, as with resolve=lww
)

func visibilityOf(p props.Properties) visibility {
	switch {
	case p.Lossy():
		return lastWriteWins
	case p.Resolve == props.ResolveLWW:
		return latestLive
	}
	return allLive
}

// siblings returns the siblings that a read at the given time shows, which may be a tombstone.
func (v visibility) siblings(o vclock.Object, now time.Time) []vclock.Sibling {
	if o = o.At(now); len(o.Siblings) < 2 {
		return o.Siblings
	}
	switch v {
	case lastWriteWins:
		winner, _ := o.Winner()
		return []vclock.Sibling{winner}
	case latestLive:
		if latest, ok := resolve.Siblings(resolve.LWW, o.Shown()); ok {
			return []vclock.Sibling{latest}
		}
	}
	return o.Shown()
}

// matcher decides which terms of an object a query returns.
type matcher struct {
	index      *definition
	field      string
	low, high  terms.Term
	regex      *terms.Pattern // may be nil
	visibility visibility
}

// window returns the terms of o that are in the query's range at the given time, from the encoded
// term from on, as far as they fit into maxBytes.
func (m *matcher) window(o vclock.Object, now time.Time, from string, maxBytes int) termWindow {
	b := windowBuilder{from: from, maxBytes: maxBytes}
	m.visitTerms(m.visibility.siblings(o, now), func(t terms.Term) { b.add(t, false) })

	// Another replica may have replaced the winner, so that a hidden value wins in the merged object.
	mayHideValues := len(o.Siblings) > 1 && m.visibility != allLive
	if mayHideValues {
		m.visitTerms(allLive.siblings(o, now), func(t terms.Term) { b.add(t, true) })
	}
	return b.finish()
}

// visitTerms visits the terms of the siblings that are in the query's range. A term may come more than once.
func (m *matcher) visitTerms(siblings []vclock.Sibling, visit func(terms.Term)) {
	visitIfInRange := func(t terms.Term) {
		if t.Compare(m.low) >= 0 && t.Compare(m.high) <= 0 {
			visit(t)
		}
	}

	for i := range siblings {
		s := &siblings[i]
		visitHeaderTerms(s, func(field string, t terms.Term) {
			if field == m.field {
				visitIfInRange(t)
			}
		})
		if m.index.extractor != nil && mayBeJSON(s) {
			m.index.extractor.Extract(s.Value, func(_ int, t terms.Term) { visitIfInRange(t) })
		}
	}
}

// find returns the text of an encoded term if the record r has that term. It does not apply the regex.
func (m *matcher) find(r *checkedRecord, encoded string) (text string, isHidden, ok bool) {
	isHidden, ok = r.terms.find(encoded)
	if !ok {
		return "", false, false
	}

	kind, _ := terms.KindOf(m.field)
	return r.terms.text(kind, encoded), isHidden, true
}
