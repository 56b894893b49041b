package transport

import (
	"errors"
	"sync/atomic"
)

// Stats holds the counters of a [Transport] since its creation. The int fields are current values
// instead of totals.
type Stats struct {
	Calls       uint64 // calls made
	Responses   uint64 // calls that got a response with any status
	Timeouts    uint64 // calls that got ErrTimeout
	Unreachable uint64 // calls that got ErrUnreachable
	Busy        uint64 // calls that got ErrBusy
	Failed      uint64 // calls that got any other error
	InFlight    int    // pending calls

	Requests           uint64 // complete requests received
	BusyResponses      uint64 // StatusBusy responses that the transport sent
	Refusals           uint64 // StatusRefused responses that the transport sent
	OversizedResponses uint64 // responses that exceeded the message size limit
	InboundNow         int    // requests to which the handler has not responded

	Dials             uint64 // attempts to connect
	DialFailures      uint64 // attempts that did not complete the handshake
	Rejected          uint64 // accepted connections that were over the limit or failed the handshake
	Malformed         uint64 // connections closed because of an invalid or corrupt frame
	HeartbeatTimeouts uint64 // connections closed because the peer sent nothing for four heartbeats
	Duplicates        uint64 // handshakes with another process that has this node's uuid
	GossipStreams     uint64 // gossip streams delivered
	GossipDropped     uint64 // gossip streams closed because too many were waiting
	Outgoing          int    // open connections for this node's calls
	Incoming          int    // open connections for other nodes' calls

	FramesOut, BytesOut, Writes uint64 // on connections for calls; FramesOut / Writes is the mean batch size
	FramesIn                    uint64
}

// counters holds the atomic values behind Stats.
type counters struct {
	calls, responses, timeouts, unreachable, busy, failed       atomic.Uint64
	requests, busyResponses, refusals, oversizedResponses       atomic.Uint64
	dials, dialFailures, rejected, malformed, heartbeatTimeouts atomic.Uint64
	duplicates, gossipStreams, gossipDropped                    atomic.Uint64
	framesOut, bytesOut, writes, framesIn                       atomic.Uint64
	inbound, outgoing, incoming                                 atomic.Int64
}

// countOutcome counts a finished call by its error.
func (c *counters) countOutcome(err error) {
	switch {
	case err == nil:
		c.responses.Add(1)
	case errors.Is(err, ErrTimeout):
		c.timeouts.Add(1)
	case errors.Is(err, ErrUnreachable):
		c.unreachable.Add(1)
	case errors.Is(err, ErrBusy):
		c.busy.Add(1)
	default:
		c.failed.Add(1)
	}
}

// Stats returns the counters. They are read one by one, so they are not a consistent snapshot.
func (t *Transport) Stats() Stats {
	c := &t.count
	s := Stats{
		Responses:          c.responses.Load(),
		Timeouts:           c.timeouts.Load(),
		Unreachable:        c.unreachable.Load(),
		Busy:               c.busy.Load(),
		Failed:             c.failed.Load(),
		Requests:           c.requests.Load(),
		BusyResponses:      c.busyResponses.Load(),
		Refusals:           c.refusals.Load(),
		OversizedResponses: c.oversizedResponses.Load(),
		InboundNow:         int(c.inbound.Load()),
		Dials:              c.dials.Load(),
		DialFailures:       c.dialFailures.Load(),
		Rejected:           c.rejected.Load(),
		Malformed:          c.malformed.Load(),
		HeartbeatTimeouts:  c.heartbeatTimeouts.Load(),
		Duplicates:         c.duplicates.Load(),
		GossipStreams:      c.gossipStreams.Load(),
		GossipDropped:      c.gossipDropped.Load(),
		Outgoing:           int(c.outgoing.Load()),
		Incoming:           int(c.incoming.Load()),
		FramesOut:          c.framesOut.Load(),
		BytesOut:           c.bytesOut.Load(),
		Writes:             c.writes.Load(),
		FramesIn:           c.framesIn.Load(),
	}
	// Read Calls last, so that it includes every finished call and InFlight is never negative.
	s.Calls = c.calls.Load()
	s.InFlight = int(s.Calls - s.Responses - s.Timeouts - s.Unreachable - s.Busy - s.Failed)
	return s
}
