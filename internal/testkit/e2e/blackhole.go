package e2e

import (
	"io"
	"net/http"
	"sync/atomic"
)

// Blackhole handles requests like a node that has lost power: it neither responds nor closes a
// connection. Its zero value is ready for use.
type Blackhole struct {
	Attempts atomic.Int64 // the requests other than probes

	abandonedProbes atomic.Int64
}

// ServeHTTP blocks until the client closes the connection.
func (b *Blackhole) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/ping" {
		defer b.abandonedProbes.Add(1)
	} else {
		b.Attempts.Add(1)
	}

	_, _ = io.Copy(io.Discard, r.Body) // Only after the body does the server notice a closed connection.
	<-r.Context().Done()
}

// IsNoticed reports whether the client knows that the endpoint is unresponsive. It waits for a
// second probe, because a client closes the connection of a probe before it records the timeout.
func (b *Blackhole) IsNoticed() bool { return b.abandonedProbes.Load() >= 2 }
