package quorum

import "sync/atomic"

// Stats holds the counters of a Coordinator since New.
type Stats struct {
	Gets, Puts, Deletes uint64 // client requests; a delete's read and write are not counted again
	Coordinated         uint64 // puts that other nodes forwarded to this node
	Forwarded           uint64 // attempts to forward a put to another node
	Reforwarded         uint64 // forwarding attempts after a put's first attempt

	Unsatisfied uint64 // requests that failed to reach a quorum
	Timeouts    uint64 // requests that timed out
	Overloaded  uint64 // requests rejected because of MaxInFlight or an overloaded owner

	Hedges      uint64 // additional reads sent because a replica was slow
	Mismatches  uint64 // reads whose replicas differed
	ReadRepairs uint64 // read repairs sent to stale replicas
	// RepairsFailed counts the read repairs that were not acknowledged. RepairsDropped counts those
	// that were not sent, because MaxFollowUps was reached or the coordinator was closed.
	RepairsFailed, RepairsDropped uint64

	HintsSent     uint64 // hints sent for owners that failed, were down or were unresponsive
	HintsRefused  uint64 // hints that were not acknowledged
	Missed        uint64 // writes that an owner missed, and for which no hint was stored
	FallbackReads uint64 // reads sent to fallback nodes
	FallbackMints uint64 // puts that this node coordinated as a fallback node

	LateVotes    uint64 // successful replica replies that arrived after the response
	LateFailures uint64 // replica failures that arrived after the response

	InFlight  int // requests that have not responded yet
	FollowUps int // read repair calls in flight after their reads have responded
	Open      int // requests that have not responded or have replica calls in flight
}

type counters struct {
	gets, puts, deletes, coordinated, forwarded, reforwarded atomic.Uint64
	unsatisfied, timeouts, overloaded                        atomic.Uint64
	hedges, mismatches                                       atomic.Uint64
	readRepairs, repairsFailed, repairsDropped               atomic.Uint64
	hintsSent, hintsRefused, missed                          atomic.Uint64
	fallbackReads, fallbackMints                             atomic.Uint64
	lateVotes, lateFailures                                  atomic.Uint64
}

// Stats returns the coordinator's counters. They are not an atomic snapshot, so sums may be off by
// the requests in flight.
func (c *Coordinator) Stats() Stats {
	s := &c.stats
	return Stats{
		Gets: s.gets.Load(), Puts: s.puts.Load(), Deletes: s.deletes.Load(),
		Coordinated: s.coordinated.Load(), Forwarded: s.forwarded.Load(), Reforwarded: s.reforwarded.Load(),
		Unsatisfied: s.unsatisfied.Load(), Timeouts: s.timeouts.Load(), Overloaded: s.overloaded.Load(),
		Hedges: s.hedges.Load(), Mismatches: s.mismatches.Load(),
		ReadRepairs: s.readRepairs.Load(), RepairsFailed: s.repairsFailed.Load(), RepairsDropped: s.repairsDropped.Load(),
		HintsSent: s.hintsSent.Load(), HintsRefused: s.hintsRefused.Load(), Missed: s.missed.Load(),
		FallbackReads: s.fallbackReads.Load(), FallbackMints: s.fallbackMints.Load(),
		LateVotes: s.lateVotes.Load(), LateFailures: s.lateFailures.Load(),
		InFlight: int(c.waiting.Load()), FollowUps: int(c.followUps.Load()), Open: c.open.Count(),
	}
}

// countLateReply counts a replica's reply that arrived after the response to the client.
func (c *counters) countLateReply(err error) {
	if err != nil {
		c.lateFailures.Add(1)
	} else {
		c.lateVotes.Add(1)
	}
}

// countResult counts a request's error if it is a quorum failure or a timeout.
func (c *counters) countResult(err error) {
	switch err.(type) {
	case nil:
	case *UnsatisfiedError:
		c.unsatisfied.Add(1)
	default:
		if err == ErrTimeout {
			c.timeouts.Add(1)
		}
	}
}
