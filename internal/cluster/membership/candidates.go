package membership

import (
	"maps"
	"time"
)

const (
	// candidateTTL is how long a candidate counts after it was last heard, and how long an
	// address that others named is tried. It spans several rounds with lost requests.
	candidateTTL = 10 * time.Second
	// maxCandidates bounds what greetings of strangers make a forming node remember: further
	// ones are not noted until older ones have run out.
	maxCandidates = 1024
)

// candidates is whom a node has heard of while the first ring forms.
type candidates struct {
	self   greeting
	others map[string]candidate // by uuid; never this node
	twin   string               // where another process with this node's uuid may be; "": nowhere
}

// candidate is what a forming node remembers of another one.
type candidate struct {
	greeting
	heard time.Time // from itself; zero if only others have named it
	named time.Time // by itself or by others
}

// note remembers the sender of h and those that it names.
func (c *candidates) note(h hello, now time.Time) {
	// The sender is last in the list, so that its own word about itself stays.
	for _, g := range append(h.Known, h.From) {
		known, ok := c.others[g.Self.UUID]
		switch {
		case !g.valid():
			continue
		case g.Self.UUID == c.self.Self.UUID:
			// An earlier life of this node, or a twin: whoever answers there will tell. A
			// twin that greets this node is told by the answer, and is the one to go.
			if g.Life != c.self.Life && h.From.Self.UUID != c.self.Self.UUID {
				c.twin = g.Self.Peer
			}
			continue
		case !ok && len(c.others) >= maxCandidates:
			continue
		}
		known.named = now
		if g.Self.UUID == h.From.Self.UUID {
			known.greeting, known.heard = g, now
		} else if now.Sub(known.heard) > candidateTTL {
			// What a node says of itself beats what others remember of it.
			known.greeting = g
		}
		c.others[g.Self.UUID] = known
	}
}

// heard returns the candidates that this node itself has heard lately, with itself among them, by uuid.
//
// Others' word is not enough: a proposal with a node that this one cannot reach would never be
// decided.
func (c *candidates) heard(now time.Time) map[string]greeting {
	heard := map[string]greeting{c.self.Self.UUID: c.self}
	for uuid, o := range c.others {
		if now.Sub(o.heard) <= candidateTTL {
			heard[uuid] = o.greeting
		}
	}
	return heard
}

// forget drops those of whom nothing was heard for long.
func (c *candidates) forget(now time.Time) {
	maps.DeleteFunc(c.others, func(_ string, o candidate) bool { return now.Sub(o.named) > candidateTTL })
}
