package httpserver

import "time"

// This file decides whether a client still waits for its response. The rules have no lock, clock or socket, and
// departure.go collects the facts for them.
//
// TCP shows the same close whether a client has stopped waiting or has only finished sending, so the rules go by its time:
//
//	nc -N, or a client that wants no response     curl --max-time 2
//	   0 ms   the request arrives                    0 ms   the request arrives
//	   1 ms   the close arrives: closedPromptly   2000 ms   the close arrives: closedLater
//	3000 ms   the write is stored                 3000 ms   the write is refused
//
// This is a protection and no guarantee. A close may not arrive at all, and a timeout below maxPromptClose looks like the
// left column. See docs/design/causality.md#abandoned-writes.

const (
	// maxPromptClose is how soon after a request a close still belongs to that request.
	maxPromptClose = 250 * time.Millisecond
	// minSuspend is how far the wall clock must outrun the monotonic clock to prove a suspend of the machine.
	minSuspend = time.Second
)

// closeKind says what the close of a connection means.
type closeKind uint8

const (
	notClosed      closeKind = iota
	closedPromptly           // the client has finished sending, and wants its request to be served
	closedLater              // the client may have stopped waiting
)

// closeFacts is what a connection knows about its close.
type closeFacts struct {
	known          closeKind // the result of the previous classification
	closedAt       time.Time // when the client's close arrived, or zero
	dataAt         time.Time // when the last data before that close arrived
	readAt         time.Time // when the server last read a part of a request
	isEncrypted    bool
	isClosedByNode bool
}

// classifyClose returns the kind of a connection's close.
func classifyClose(f closeFacts) closeKind {
	switch {
	case f.known != notClosed:
		// The first result stands, because every later response changes the kernel's times.
		return f.known
	case f.isClosedByClient() && f.closeFollowsRequest():
		return closedPromptly
	case f.isClosedByClient():
		return closedLater
	case f.isClosedByNode:
		// The client sees a broken connection, so it may already have retried.
		return closedLater
	}
	return notClosed
}

func (f closeFacts) isClosedByClient() bool { return !f.closedAt.IsZero() }

// patience returns the time between the request and the client's close, or 0 without such a close.
func (f closeFacts) patience() time.Duration {
	switch {
	case !f.isClosedByClient():
		return 0
	case f.isEncrypted:
		return f.closedAt.Sub(f.readAt)
	}
	return f.closedAt.Sub(f.dataAt)
}

// closeFollowsRequest reports whether the client closed the connection as soon as it had sent its request.
func (f closeFacts) closeFollowsRequest() bool {
	followsData := f.closedAt.Sub(f.dataAt) < maxPromptClose
	if !f.isEncrypted {
		return followsData
	}

	// TLS sends an alert with its close, so even a late close follows data, and only the read shows the time of the request.
	// A read long after the close shows nothing, because the request may have waited for any length of time.
	isNearRead := f.closedAt.Sub(f.readAt).Abs() < maxPromptClose
	return followsData && isNearRead
}

// clientFacts is what a connection knows when the node is about to store one of its writes.
type clientFacts struct {
	close        closeKind
	mayBeDelayed bool          // a recent pause, a network partition or a wait for memory may have delayed the connection
	suspendedFor time.Duration // how long the machine has been suspended since the request was read
}

// hasLeft reports whether the client may have stopped waiting.
func (f clientFacts) hasLeft() bool {
	switch f.close {
	case closedLater:
		return true
	case closedPromptly:
		// After an interruption, a late close can arrive together with the end of its request.
		return f.mayBeDelayed
	}
	return f.mayHaveMissedClose()
}

// mayHaveMissedClose reports whether the machine was suspended during the request. Its kernel has then received nothing, and
// the client may not repeat its close for seconds.
func (f clientFacts) mayHaveMissedClose() bool { return f.suspendedFor >= minSuspend }

// responseMayDisguiseClose reports whether a close must be classified before the server writes. The kernel keeps one time for
// closes and acknowledgements, so the acknowledgement of a slow response would make the prompt close of a pipeline appear
// late. Other writes save the system call.
func responseMayDisguiseClose(known closeKind, startsResponse bool, sinceRead time.Duration) bool {
	isSlow := sinceRead >= maxPromptClose/2
	return known == notClosed && startsResponse && isSlow
}
