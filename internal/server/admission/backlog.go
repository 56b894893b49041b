package admission

import "time"

// This file decides about the kernel's queue of new connections, which comes before every gate. If
// that queue is longer than the clients wait, each request needs a new connection, and costs several
// times as much. The queue would then stay long after the excess has ended.

// MaxConnAge is how long a connection may have waited in the kernel without a call of RefusesOldConn.
const MaxConnAge = shortWait

// minOldConns is the number of connections that prove a backlog.
const minOldConns = 32

// backlog holds what the node has seen of one kind of old connection.
type backlog struct {
	noticedAt time.Duration // when the first such connection was accepted
	latestAt  time.Duration // when the latest one was accepted, or 0
	count     int           // those that count as evidence
	until     time.Duration // when the proof expires
}

// withConn returns the backlog after one more such connection. A burst or a pause of the node
// also leaves many of them, but those were all opened before the first one was noticed. A node
// that is already overloaded needs no such proof, which would take as long as the whole queue.
func (b backlog) withConn(age, now time.Duration, isOverloaded bool) backlog {
	openedAt := now - age
	hadCaughtUp := openedAt-b.latestAt > MaxConnAge
	if b.latestAt == 0 || hadCaughtUp {
		b.noticedAt = now
		b.count = 0
	}
	b.latestAt = now

	if openedAt > b.noticedAt || isOverloaded {
		b.count++
	}
	if b.count >= minOldConns {
		b.until = now + minRefusalPeriod
	}
	return b
}

func (b backlog) isProven(now time.Duration) bool { return now < b.until }

// RefusesOldConn reports whether a connection that has waited in the kernel for more than MaxConnAge
// must be closed without reading its request.
func (c *Controller) RefusesOldConn(age time.Duration, isAbandoned bool) bool {
	now := c.lock()
	defer c.unlock()

	c.lateConns = c.lateConns.withConn(age, now, false)
	if isAbandoned {
		c.abandonedConns = c.abandonedConns.withConn(age, now, c.isOverloaded)
	}
	if !c.abandonedConns.isProven(now) {
		return false
	}
	l := c.lanes[Connection]
	l.totals.Refused++
	l.lastRefusal = now
	return true
}

// HasTooManyNewConns reports whether old connections are being refused.
func (c *Controller) HasTooManyNewConns() bool {
	now := c.lock()
	defer c.unlock()
	return c.abandonedConns.isProven(now)
}

// HasRefusedConns reports whether a connection or a handshake has been refused within the given
// time. The receiver may be nil.
func (c *Controller) HasRefusedConns(within time.Duration) bool {
	if c == nil {
		return false
	}

	now := c.lock()
	defer c.unlock()
	l := c.lanes[Connection]
	return l.totals.Refused > 0 && now-l.lastRefusal < within
}
