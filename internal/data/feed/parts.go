package feed

import "time"

// A group of large events is sent in parts, and each part ends with a cursor of its own. A watcher that is too slow to
// finish the group while the buffer has it then keeps the progress that it has made.

// part is the end of a part of a group, other than the last part.
type part struct {
	events int     // the number of the group's events up to here
	cursor *cursor // where a client continues after those events
}

// splitIntoParts cuts items wherever a part has reached maxUpdateBytes. It returns at least one part, which may be empty.
func splitIntoParts[T any](items []T, bytesOf func(T) int) (parts [][]T) {
	start, bytes := 0, 0
	for i, item := range items {
		if bytes >= maxUpdateBytes {
			parts = append(parts, items[start:i])
			start, bytes = i, 0
		}
		bytes += bytesOf(item)
	}
	return append(parts, items[start:])
}

// part returns the events of the group's part number i, and the cursor after them.
func (g *group) part(i int) ([]*Event, *cursor) {
	start := 0
	if i > 0 {
		start = g.parts[i-1].events
	}
	if i == len(g.parts) {
		return g.events[start:], g.cursor
	}
	return g.events[start:g.parts[i].events], g.parts[i].cursor
}

func (c *change) eventBytes() int {
	if c.event == nil {
		return 0
	}
	return c.event.bytes()
}

// settleInParts is like settle, and also returns the parts of the events.
func (r *reader) settleInParts(changes []*change) (events []*Event, parts []part) {
	now := time.Now()
	for i, some := range splitIntoParts(changes, (*change).eventBytes) {
		if i > 0 {
			parts = append(parts, part{len(events), r.cursor.clone()})
		}
		events = append(events, r.backlog.settle(r.cursor, some, now)...)
	}
	return events, parts
}

// partsOfListed returns the parts of the events for existing keys, which are sorted. c must still be listing.
func partsOfListed(events []*Event, c *cursor) (parts []part) {
	all := splitIntoParts(events, (*Event).bytes)
	sent := 0
	for _, some := range all[:len(all)-1] {
		sent += len(some)
		after := c.clone()
		after.lastKey = events[sent-1].Key
		parts = append(parts, part{sent, after})
	}
	return parts
}
