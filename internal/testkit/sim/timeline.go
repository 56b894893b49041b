package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// timeline returns all writes and reads of a key in chronological order, to help with debugging a
// violation. It identifies writes by their short ids.
func (h *History) timeline(key ring.Key) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	type line struct {
		at   time.Time
		text string
	}
	var all []line
	for _, w := range h.writes {
		if w.key == key {
			all = append(all, line{w.start, fmt.Sprintf("%s: %s replaces %s", shortID(w.id), w.describe(), shortIDs(w.replaces))})
		}
	}
	for _, r := range h.reads {
		if r.key == key {
			all = append(all, line{r.end, fmt.Sprintf("%s returned %s", r.description, shortIDs(r.found))})
		}
	}
	slices.SortStableFunc(all, func(a, b line) int { return cmp.Or(a.at.Compare(b.at), strings.Compare(a.text, b.text)) })
	text := "timeline of key " + key.Key + ":\n"
	for _, l := range all {
		text += l.at.Format(timeFormat) + " " + l.text + "\n"
	}
	return text
}

// shortID formats a write's id for messages, as its idempotency key or as the first four bytes in
// hex.
func shortID(id vclock.RequestID) string {
	if name := strings.TrimRight(string(id[:]), "\x00"); strings.HasPrefix(name, idempotencyKeyPrefix) {
		return name
	}
	return fmt.Sprintf("%x", id[:4])
}

// shortIDs formats a set of ids as a sorted list.
func shortIDs(ids map[vclock.RequestID]bool) string {
	var names []string
	for _, id := range slices.SortedFunc(maps.Keys(ids), compareIDs) {
		names = append(names, shortID(id))
	}
	return "[" + strings.Join(names, " ") + "]"
}
