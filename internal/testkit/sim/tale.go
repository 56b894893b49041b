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

// tale is all that clients did to a key and were shown of it, in order: what a reader of a violation
// needs to find its cause. Writes are named by the beginnings of their request ids.
func (h *History) tale(key ring.Key) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	type line struct {
		at   time.Time
		text string
	}
	var all []line
	for _, w := range h.writes {
		if w.key == key {
			all = append(all, line{w.start, fmt.Sprintf("%s: %s replaces %s", short(w.id), w.story(), shorts(w.seen))})
		}
	}
	for _, r := range h.reads {
		if r.key == key {
			all = append(all, line{r.end, fmt.Sprintf("%s shows %s", r.what, shorts(r.found))})
		}
	}
	slices.SortStableFunc(all, func(a, b line) int { return cmp.Or(a.at.Compare(b.at), strings.Compare(a.text, b.text)) })
	text := "what happened to key " + key.Key + ":\n"
	for _, l := range all {
		text += l.at.Format(moment) + " " + l.text + "\n"
	}
	return text
}

// short names a write in few letters.
func short(id vclock.RequestID) string {
	if name := strings.TrimRight(string(id[:]), "\x00"); strings.HasPrefix(name, orderName) {
		return name
	}
	return fmt.Sprintf("%x", id[:4])
}

func shorts(ids map[vclock.RequestID]bool) string {
	var names []string
	for _, id := range slices.SortedFunc(maps.Keys(ids), compareIDs) {
		names = append(names, short(id))
	}
	return "[" + strings.Join(names, " ") + "]"
}
