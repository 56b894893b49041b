package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/memnet"
)

// A node has abandoned a connection on which a request is still in flight.
func TestNoRequestComesAfterABarrier(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		var late atomic.Int32
		w.startNode("b", func(c *Config) {
			c.Barrier = echoKind
			c.Handler = func(from Peer, req Request, reply func(Response)) {
				if serveTest(from, req, reply); req.Kind == ignoredKind {
					late.Add(1)
				}
			}
		})
		abandoned, other := w.dialRaw("b:8099"), w.dialRaw("b:8099")
		w.swapHellos(abandoned, rawHello(func(h *hello) { h.node = "uuid-a" }))
		w.swapHellos(other, rawHello())
		w.mustEcho(w.startNode("a"), "b:8099")
		request := appendFrame(nil, header{id: 1, kind: uint8(ignoredKind), timeoutMillis: 1000}, nil)
		_, err := abandoned.Write(request)
		w.sendFrames(other, request)
		if synctest.Wait(); late.Load() != 1 {
			w.Errorf("%d requests were served, want only that of the other node; the write: %v", late.Load(), err)
		}
	})
}

// The first call waits for the handshake, from which the caller learns that the request must not be
// sent.
func TestPositionArrivesBeforeAnyRequest(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		var received atomic.Value
		position := Position{ReapEpoch: 7, RingVersion: 8, Properties: 9}
		behind := errors.New("behind")
		w.startNode("b", func(c *Config) { c.Position = func() Position { return position } })
		a := w.startNode("a", func(c *Config) {
			c.OnPosition = func(_ Peer, at Position) { received.Store(at) }
			c.BeforeSend = func(req Request) error {
				if req.Kind == ignoredKind && received.Load() == position {
					return behind
				}
				return nil
			}
		})
		if got := callSync(a, "b:8099", Request{Kind: ignoredKind}); !errors.Is(got.err, behind) {
			w.Errorf("the call ends with %v", got.err)
		}
		w.mustEcho(a, "b:8099")
	})
}
