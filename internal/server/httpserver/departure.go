package httpserver

import "time"

// A close can mean two things. A client that has timed out closes its connection some time after its request. A client such
// as "nc -N" closes its sending side right after the request and still waits, and some clients never wait at all. Only the
// writes of the first kind are refused.

const (
	// maxPromptClose is how soon after a request a close still belongs to that request.
	maxPromptClose = 250 * time.Millisecond
	// minSuspend is how far the wall clock must outrun the monotonic clock to prove a suspend of the machine.
	minSuspend = time.Second
)

// closeKind says what the close of a connection means.
type closeKind uint8

const (
	notClosed closeKind = iota
	closedPromptly
	closedLater
)

// Arrivals is implemented by connections other than TCP sockets that know more than their reads have shown.
type Arrivals interface {
	// Arrivals returns when the peer's close and its last data have arrived. Both are zero if no close has arrived.
	Arrivals() (closedAt, dataAt time.Time)
}

// HasLeft implements sender.Sender. It asks the kernel, which learns of a close even while this process is stopped.
func (c *conn) HasLeft() bool {
	kind, readAt := c.classifyClose(false)
	if kind == closedPromptly && c.mayHaveDelayed != nil && c.mayHaveDelayed(c.acceptedAt) {
		// After an interruption, a late close can arrive together with the end of its request.
		c.mu.Lock()
		defer c.mu.Unlock()
		c.closeKind, kind = closedLater, closedLater
	}
	if kind != notClosed {
		return kind == closedLater
	}
	// A suspended machine has missed the close, and may not receive it again for seconds.
	now := time.Now()
	return now.Round(0).Sub(readAt.Round(0))-now.Sub(readAt) >= minSuspend
}

// classifyBeforeSlowResponse looks for a close before the client acknowledges a slow response, which would make the close
// of a pipeline of requests appear late.
func (c *conn) classifyBeforeSlowResponse() {
	c.mu.Lock()
	isSlow := c.closeKind == notClosed && c.requestStarted && time.Since(c.readAt) >= maxPromptClose/2
	c.mu.Unlock()
	if isSlow {
		c.classifyClose(false)
	}
}

// classifyClose returns the kind of the client's close, and the time of the last read. hasReadEnd says that a read has met the
// close. The first call that finds a close decides its kind, because later responses change the kernel's times.
func (c *conn) classifyClose(hasReadEnd bool) (kind closeKind, readAt time.Time) {
	var closedAt, dataAt time.Time
	if simulated, ok := c.Conn.(Arrivals); ok {
		closedAt, dataAt = simulated.Arrivals()
	} else {
		closedAt, dataAt = socketArrivals(c.Conn)
	}
	if closedAt.IsZero() && hasReadEnd {
		closedAt = time.Now()
		dataAt = closedAt
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeKind == notClosed && (!closedAt.IsZero() || c.closed) {
		delay := closedAt.Sub(dataAt)
		if c.isEncrypted { // The last data is the alert that TLS sends with its close, so only the read shows the request's time.
			delay = max(delay, closedAt.Sub(c.readAt).Abs())
		}
		if c.closeKind = closedLater; !closedAt.IsZero() && delay < maxPromptClose {
			c.closeKind = closedPromptly
		}
	}
	return c.closeKind, c.readAt
}
