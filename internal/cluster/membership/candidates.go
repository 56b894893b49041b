package membership

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// candidateTTL is how long a candidate counts after its last message, and how long an address
	// that other nodes reported is tried. It spans several discovery rounds, to tolerate lost
	// requests.
	candidateTTL = 10 * time.Second
	// maxCandidates limits the memory that hellos from unknown nodes can use. Further candidates
	// are ignored until older ones have expired.
	maxCandidates = 1024
	// maxListedCandidates limits the candidates in one hello. Until the cluster exists, every node sends a hello to every
	// other node in each round, so complete lists would make the traffic grow with the cube of the number of nodes. Random
	// samples from all those nodes still reveal every candidate within a few rounds.
	maxListedCandidates = 8
)

// candidates holds the nodes that this node has discovered during bootstrap.
type candidates struct {
	self          nodeInfo
	others        map[string]candidate // by UUID, excluding this node
	duplicateAddr string               // address of a possible second process with this node's UUID, or ""
}

// candidate is another node that could become a member of the initial ring.
type candidate struct {
	nodeInfo
	lastContact time.Time // time of its last message, or zero if only other nodes have reported it
	lastMention time.Time // when it or any other node last reported it
}

// recordHello records the sender of h and the candidates that the sender knows, up to
// maxCandidates. If h mentions another process with this node's UUID, recordHello stores its
// address in duplicateAddr.
func (c *candidates) recordHello(h hello, now time.Time) {
	// The sender comes last, so that its own description takes precedence.
	for _, g := range append(h.Known, h.From) {
		known, ok := c.others[g.Self.UUID]
		switch {
		case !g.isValid():
			continue
		case g.Self.UUID == c.self.Self.UUID:
			// This is either a previous incarnation of this node or a duplicate, and a hello to
			// that address will show which. If the duplicate itself sent h, it detects the conflict
			// in the response and exits.
			if g.Incarnation != c.self.Incarnation && h.From.Self.UUID != c.self.Self.UUID {
				c.duplicateAddr = g.Self.Peer
			}
			continue
		case !ok && len(c.others) >= maxCandidates:
			continue
		}
		known.lastMention = now
		if g.Self.UUID == h.From.Self.UUID {
			known.nodeInfo, known.lastContact = g, now
		} else if now.Sub(known.lastContact) > candidateTTL {
			// A second-hand description is used only if there is no recent one from the node
			// itself.
			known.nodeInfo = g
		}
		c.others[g.Self.UUID] = known
	}
}

// recentContacts returns this node and the candidates from which it has recently received a
// message, by UUID. Second-hand reports do not count, because a proposal with an unreachable node
// would never be decided.
func (c *candidates) recentContacts(now time.Time) map[string]nodeInfo {
	recent := map[string]nodeInfo{c.self.Self.UUID: c.self}
	for uuid, o := range c.others {
		if now.Sub(o.lastContact) <= candidateTTL {
			recent[uuid] = o.nodeInfo
		}
	}
	return recent
}

// sampleContacts returns the candidates that a hello lists: a sample of recentContacts, which the random number seed
// chooses. Second-hand reports are not passed on, because reports of dead nodes would otherwise circulate forever.
func (c *candidates) sampleContacts(now time.Time, seed uint64) (sample []nodeInfo) {
	recent := c.recentContacts(now)
	uuids := slices.Sorted(maps.Keys(recent))
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(uuids), func(i, j int) { uuids[i], uuids[j] = uuids[j], uuids[i] })
	for _, uuid := range uuids[:min(len(uuids), maxListedCandidates)] {
		sample = append(sample, recent[uuid])
	}
	return sample
}

// dropExpired removes the candidates that no node has reported within candidateTTL.
func (c *candidates) dropExpired(now time.Time) {
	maps.DeleteFunc(c.others, func(_ string, o candidate) bool { return now.Sub(o.lastMention) > candidateTTL })
}
