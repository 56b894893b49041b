package httpserver

import (
	"context"
	"net"
	"time"

	"cartwheel/internal/base/sender"
)

// This file collects the facts for the rules in departure_rules.go.

// Arrivals is implemented by connections other than TCP sockets that know more than their reads have shown.
type Arrivals interface {
	// Arrivals returns when the peer's close and its last data have arrived. Both are zero if no close has arrived.
	Arrivals() (closedAt, dataAt time.Time)
}

// socketState is what the kernel has received on a connection, whether or not the server has read it.
type socketState struct {
	closedAt, dataAt time.Time // as in [Arrivals]
}

// inspectSocket returns the state of a real or simulated socket.
func inspectSocket(nc net.Conn) socketState {
	if simulated, ok := nc.(Arrivals); ok {
		closedAt, dataAt := simulated.Arrivals()
		return socketState{closedAt: closedAt, dataAt: dataAt}
	}
	return inspectTCPSocket(nc)
}

// openingTime returns when the client opened a connection that has just been accepted, or zero if that is unknown. The kernel
// completes connections even while this process is paused, so they can be much older than the call of Accept.
func openingTime(nc net.Conn) time.Time {
	if tcp, ok := nc.(*net.TCPConn); ok {
		return tcpOpeningTime(tcp)
	}
	return time.Now()
}

// HasLeft implements sender.Sender. It asks the kernel, which learns of a close even while this process is stopped.
func (c *conn) HasLeft() bool {
	c.recordClose(inspectSocket(c.Conn))
	mayBeDelayed := c.mayBeDelayed()

	c.mu.Lock()
	defer c.mu.Unlock()
	facts := clientFacts{
		close:        c.closeKind,
		mayBeDelayed: mayBeDelayed,
		suspendedFor: suspendedBetween(c.readAt, time.Now()),
	}
	hasLeft := facts.hasLeft()

	if hasLeft && c.closeKind == closedPromptly {
		c.closeKind = closedLater // The client stays gone when the interruption is no longer recent.
	}
	return hasLeft
}

// Patience returns how long after its request the client has closed the connection, or 0. It knows
// only of a close that HasLeft or a read has met.
func (c *conn) Patience() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.patience
}

// SetBodyDelay records for how long the handler of the request with the context ctx has stopped reading the body. The close
// of a client that gave up in that time arrives right behind the rest of the body, so it only appears to be prompt. The
// handler must call ForgetDelay when the request ends.
func SetBodyDelay(ctx context.Context, delay time.Duration) {
	if c, ok := sender.Of(ctx).(*conn); ok && delay >= maxPromptClose {
		c.isBodyDelayed.Store(true)
	}
}

// RememberDelay must be called before a request waits. If a recent interruption may have delayed the
// request, that stays known until ForgetDelay, however long the wait is.
func RememberDelay(ctx context.Context) {
	if c, ok := sender.Of(ctx).(*conn); ok && c.mayBeDelayed() {
		c.isBodyDelayed.Store(true)
	}
}

// ForgetDelay ends the effects of SetBodyDelay and RememberDelay.
func ForgetDelay(ctx context.Context) {
	if c, ok := sender.Of(ctx).(*conn); ok {
		c.isBodyDelayed.Store(false)
	}
}

func (c *conn) mayBeDelayed() bool {
	return c.isBodyDelayed.Load() || c.mayHaveDelayed != nil && c.mayHaveDelayed(c.openedAt)
}

// hasDelayedInput reports whether the socket has unread bytes that may have arrived during an interruption.
func (c *conn) hasDelayedInput() bool { return c.mayBeDelayed() && hasUnreadBytes(c.Conn) }

// suspendedBetween returns how far the wall clock has outrun the monotonic clock, which stops during a suspend.
func suspendedBetween(start, end time.Time) time.Duration {
	byWallClock := end.Round(0).Sub(start.Round(0))
	return byWallClock - end.Sub(start)
}

// onEndOfInput records the close that a read has met. If the kernel has no time for that close, it has arrived now.
func (c *conn) onEndOfInput() {
	socket := inspectSocket(c.Conn)
	if socket.closedAt.IsZero() {
		socket.closedAt = time.Now()
		socket.dataAt = socket.closedAt
	}
	c.recordClose(socket)
}

// recordCloseBeforeResponse records a close whose time the next write could make the kernel forget.
func (c *conn) recordCloseBeforeResponse() {
	c.mu.Lock()
	mustRecord := responseMayDisguiseClose(c.closeKind, c.requestStarted, time.Since(c.readAt))
	c.mu.Unlock()

	if mustRecord {
		c.recordClose(inspectSocket(c.Conn))
	}
}

// recordClose updates c.closeKind.
func (c *conn) recordClose(socket socketState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	facts := closeFacts{
		known:          c.closeKind,
		closedAt:       socket.closedAt,
		dataAt:         socket.dataAt,
		readAt:         c.readAt,
		isEncrypted:    c.isEncrypted,
		isClosedByNode: c.closed,
	}

	if c.closeKind == notClosed {
		c.patience = facts.patience()
	}
	c.closeKind = classifyClose(facts)
}
