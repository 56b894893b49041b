package httpserver

import (
	"bytes"
	"net"
	"runtime"
	"time"

	"cartwheel/internal/server/admission"
)

// acceptsPerTurn is how many connections an overloaded listener accepts before the open connections
// get the processor.
const acceptsPerTurn = 8

// overloadedCode is the header line that makes the clients back off.
const overloadedCode = "X-Cartwheel-Error-Code: overloaded\r\n"

var tooManyNewConnsResponse = unavailableResponse(
	"this node gets more new connections than it can serve, so this request had no effect; try again after a pause\n",
	overloadedCode, "X-Cartwheel-Refused: true\r\n")

// admitsConn applies the admission control to a connection that has just been accepted. If it returns
// false, it has closed the connection.
func (l *Listener) admitsConn(nc net.Conn, openedAt time.Time) bool {
	control := l.Admission.Load()
	if control == nil || openedAt.IsZero() {
		return true
	}

	// The listener never gives way while it is behind, because health checks wait in the same queue.
	age := time.Since(openedAt)
	if age > admission.MaxConnAge {
		return !l.refusesOldConn(control, nc, age)
	}

	if l.admitted.Add(1)%acceptsPerTurn == 0 && control.HasTooManyNewConns() {
		runtime.Gosched()
	}
	return true
}

func (l *Listener) refusesOldConn(control *admission.Controller, nc net.Conn, age time.Duration) bool {
	hasLeft := isAbandoned(nc)
	if !hasLeft && !mayAskForData(peekSocket(nc)) {
		return false
	}
	if !control.RefusesOldConn(age, hasLeft) {
		return false
	}

	if hasLeft {
		_ = nc.Close()
	} else {
		l.refuseConn(nc, tooManyNewConnsResponse)
	}
	return true
}

// mayAskForData reports whether the first bytes of a connection can start a request for a bucket.
// Health checks and operators must get through, but TLS hides what they ask for.
func mayAskForData(start []byte) bool {
	isEncrypted := len(start) > 0 && start[0] == tlsHandshakeByte
	requestLine, _, _ := bytes.Cut(start, []byte("\n"))
	return isEncrypted || bytes.Contains(requestLine, []byte("/buckets/")) || bytes.Contains(requestLine, []byte(" /riak/"))
}

// isAbandoned reports whether the client has given up on a connection that has not been read yet.
func isAbandoned(nc net.Conn) bool {
	socket := inspectSocket(nc)
	return classifyClose(closeFacts{closedAt: socket.closedAt, dataAt: socket.dataAt}) == closedLater
}
