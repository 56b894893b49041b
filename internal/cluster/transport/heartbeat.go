package transport

// Both ends of a connection check it at every tick of Config.Heartbeat. While a call is pending, each end sends a
// heartbeat after a tick without writes, and the caller gives up after four ticks without reads.
//
// A node has two connections for each other member, and in a large cluster most of them are idle. An idle connection
// therefore stretches both times by the factor idleTicks, which the ends agree on in the handshake.

const (
	// A connection is dead after maxMissedHeartbeats intervals without any received data. One lost
	// or late heartbeat is common, but four are not.
	maxMissedHeartbeats = 4
	// A retired connection, or one whose peer is no longer trusted, has retiredHeartbeats intervals
	// to finish its requests.
	retiredHeartbeats = 20
	// The factor idleTicks grows by one for every membersPerIdleTick members, up to maxIdleTicks. An idle node then
	// sends fewer than 64 heartbeats per second in a cluster of any size.
	membersPerIdleTick = 16
	maxIdleTicks       = 64
)

// idleTicksFor returns the factor that a node announces in a cluster of the given size. It returns 0 instead of 1,
// because the handshake then omits the field.
func idleTicksFor(members int) uint8 {
	if members <= membersPerIdleTick {
		return 0
	}
	return uint8(min(maxIdleTicks, (members+membersPerIdleTick-1)/membersPerIdleTick))
}

// heartbeatState is the state of one end of a connection between two ticks.
type heartbeatState struct {
	idleTicks     int
	reads, writes uint64 // the link's counts at the last tick

	silent    int // consecutive ticks without received data
	awaited   int // those of the silent ticks that have followed a call
	unwritten int // consecutive ticks without writes
	retired   int // ticks since the connection was retired
}

// linkActivity says what has happened on one end of a connection since the last tick.
type linkActivity struct {
	received, wrote bool
	calling         bool // a call has started or is pending
	serving         bool // a request may be arriving, or its handler has not responded
}

// tick advances the state by one tick. It reports whether to send a heartbeat, and whether the peer is unresponsive.
func (s *heartbeatState) tick(a linkActivity) (send, unresponsive bool) {
	if s.silent++; a.received {
		s.silent, s.awaited = 0, 0
	} else if a.calling || s.awaited > 0 { // A call that has timed out still counts.
		s.awaited++
	}
	if s.unwritten++; a.wrote {
		s.unwritten = 0
	}
	// A call may have failed before it was sent. The caller therefore sends heartbeats for as long as it awaits data,
	// and the peer responds to them.
	send = !a.wrote && (a.calling || a.serving || s.awaited > 0 || s.unwritten >= s.idleTicks)
	return send, s.awaited >= maxMissedHeartbeats || s.silent >= maxMissedHeartbeats*s.idleTicks
}

// checkHeartbeat runs once per Config.Heartbeat. It sends a heartbeat if one is due, and kills the connection if the
// peer is unresponsive. The caller sets a.calling or a.serving. retired says that the connection should be closing;
// after retiredHeartbeats such ticks, checkHeartbeat kills it too.
func (l *link) checkHeartbeat(a linkActivity, retired bool) {
	reads, writes, s := l.reads.Load(), l.writes.Load(), &l.heartbeat
	a.wrote = writes != s.writes
	// The reader reads nothing while it waits for space in the queue. During that time, successful
	// writes show that the peer is alive.
	a.received = reads != s.reads || l.paused.Load() && a.wrote
	s.reads, s.writes = reads, writes
	send, unresponsive := s.tick(a)
	if unresponsive {
		l.t.count.heartbeatTimeouts.Add(1)
		l.kill(errUnresponsive)
	}
	if retired {
		if s.retired++; s.retired >= retiredHeartbeats {
			l.kill(errRetired)
		}
	}
	if send {
		l.sendHeartbeat()
	}
}

// hasReadSinceTick reports whether any data has arrived since the last call of checkHeartbeat.
func (l *link) hasReadSinceTick() bool { return l.reads.Load() != l.heartbeat.reads }

// sendHeartbeat sends a heartbeat, unless other frames wait to be sent.
func (l *link) sendHeartbeat() {
	if !l.queue.exceedsLimits(0, 0) {
		l.queue.pushSmall(header{flags: flagHeartbeat}, nil, nil, 0)
	}
}
