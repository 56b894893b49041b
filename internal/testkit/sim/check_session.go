package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"cartwheel/client"
)

// elementWrite is a write of a pair history. It stores a unique number, its element, as a document or in a set.
type elementWrite struct {
	span
	session    string
	key        client.Key
	ttl        time.Duration // the shorter of its own and its bucket's, or 0
	hasContext bool
	replaces   []int // the elements that came with its context
	isAcked    bool
	isMajority bool // it asked for a write quorum
}

func (w elementWrite) mayHaveExpired(by time.Time) bool {
	return w.ttl > 0 && !w.start.Add(w.ttl-time.Millisecond).After(by) // Expiry times are whole milliseconds.
}

// observation has the elements of one key that a response has shown.
type observation struct {
	span
	session  string // "" for an index query
	request  string
	key      client.Key
	elements []int
}

func (o observation) String() string {
	return fmt.Sprintf("%v: %s from %v returned %v", o.key, o.request, o.span, o.elements)
}

// elementHistory records the requests of the sessions and the index queries in a pair history.
type elementHistory struct {
	latestWins   bool           // the documents have resolve=lww
	writes       []elementWrite // by element
	observations []observation  // in the order of their responses
	drops        []bucketDrop
	revivals     []span // restores with revive
}

// These are the results of looking for an element that a response must reflect.
const (
	elementPresent    = "present"
	elementSuperseded = "superseded"
	elementExpired    = "expired"
	elementDropped    = "dropped"
)

// check verifies that each session reads its own writes and never sees an older state than before, and that
// each query reflects the writes that a quorum has acknowledged. results counts the required elements by
// what explain has found.
func (h *elementHistory) check() (violations []string, results map[string]int) {
	results = map[string]int{}
	for i, o := range h.observations {
		required, goneAt := h.knownBefore(i)
		for _, e := range slices.Sorted(maps.Keys(required)) {
			if result := h.explain(e, o, map[int]bool{}); result != "" {
				results[result]++
			} else {
				violations = append(violations, fmt.Sprintf("%v, and misses the element %d", o, e))
			}
		}
		for _, e := range o.elements {
			w, isDocument := h.writes[e], o.key.Bucket == documentBucket.Name
			// An element returns if the sibling that hid it expires, or if a concurrent operation has kept its set alive.
			mayReturn := w.ttl > 0 && (h.latestWins || !isDocument)
			if at, isGone := goneAt[e]; isGone && !mayReturn && !h.mayBeStoredIn(e, span{at, o.end}) {
				violations = append(violations, fmt.Sprintf("%v, although the session had seen the removal of the element %d", o, e))
			} else if isDocument && w.isAcked && w.ttl > 0 && w.end.Add(w.ttl).Before(o.start) {
				violations = append(violations, fmt.Sprintf("%v, although the element %d had expired", o, e))
			}
		}
	}
	return violations, results
}

// knownBefore returns the elements that observation i must reflect. goneAt has those that the session's
// previous response lacked, with the start of that request.
func (h *elementHistory) knownBefore(i int) (required map[int]bool, goneAt map[int]time.Time) {
	o := h.observations[i]
	required, goneAt = map[int]bool{}, map[int]time.Time{}
	for _, earlier := range h.observations[:i] {
		if o.session == "" || earlier.session != o.session || earlier.key != o.key {
			continue
		}
		for e := range required {
			goneAt[e] = earlier.start
		}
		for _, e := range earlier.elements {
			required[e] = true
			delete(goneAt, e)
		}
	}
	for e, w := range h.writes {
		isOwn := w.session == o.session && !w.end.After(o.end)
		if w.key == o.key && w.isAcked && (isOwn || o.session == "" && w.isMajority && w.end.Before(o.start)) {
			required[e] = true
		}
	}
	return required, goneAt
}

// explain returns how the observation reflects the element e, or "" if it shows a state from before e.
func (h *elementHistory) explain(e int, o observation, visited map[int]bool) string {
	visited[e] = true
	w := h.writes[e]
	if slices.Contains(o.elements, e) {
		return elementPresent
	}
	for next, x := range h.writes {
		if visited[next] || x.key != w.key || x.start.After(o.end) {
			continue
		}
		// A query is not a snapshot, so it may have neither term of a key that is changing.
		isChanging := o.session == "" && (!x.isMajority || h.mayBeStoredIn(next, o.span))
		// With resolve=lww, a later sibling hides e, and a context also covers the hidden siblings.
		mayWin := h.latestWins && w.key.Bucket == documentBucket.Name && h.mayBeStoredIn(next, span{w.start, o.end}) &&
			(x.hasContext || isChanging || slices.Contains(o.elements, next))
		if (mayWin || slices.Contains(x.replaces, e)) && (isChanging || h.explain(next, o, visited) != "") {
			return elementSuperseded
		}
	}
	switch {
	case w.mayHaveExpired(o.end):
		return elementExpired
	case slices.ContainsFunc(h.drops, func(d bucketDrop) bool { return d.mayDelete(w.key.Bucket, w.start, o.end) }):
		return elementDropped
	}
	return ""
}

// mayBeStoredIn reports whether the element may have got a new version during s, from its write or from a revival.
func (h *elementHistory) mayBeStoredIn(e int, s span) bool {
	w := h.writes[e]
	return !w.isAcked || !w.end.Before(s.start) ||
		slices.ContainsFunc(h.revivals, func(r span) bool { return w.start.Before(r.start) && !r.end.Before(s.start) && !r.start.After(s.end) })
}
