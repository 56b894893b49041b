package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/memnet"
)

// A node has given a connection up, and a request is still on its way there.
func TestNoRequestComesAfterABarrier(t *testing.T) {
	inWorld(t, memnet.Config{}, func(w world) {
		var late atomic.Int32
		w.node("b", func(c *Config) {
			c.Barrier = echoKind
			c.Handler = func(from Peer, req Request, reply func(Response)) {
				if serveTest(from, req, reply); req.Kind == deafKind {
					late.Add(1)
				}
			}
		})
		abandoned, other := w.dialRaw("b:8099"), w.dialRaw("b:8099")
		w.greet(abandoned, rawHello(func(h *hello) { h.node = "uuid-a" }))
		w.greet(other, rawHello())
		w.mustEcho(w.node("a"), "b:8099")
		request := appendFrame(nil, header{id: 1, kind: uint8(deafKind), timeoutMillis: 1000}, nil)
		_, err := abandoned.Write(request)
		w.sendFrames(other, request)
		if synctest.Wait(); late.Load() != 1 {
			w.Errorf("%d requests were served, want only that of the other node; the write: %v", late.Load(), err)
		}
	})
}

// The first call waits for the handshake, in which the caller learns that it must not be sent.
func TestPositionIsHeardBeforeAnyRequest(t *testing.T) {
	inWorld(t, memnet.Config{}, func(w world) {
		var heard atomic.Value
		position := Position{ReapNumber: 7, RingVersion: 8, Properties: 9}
		behind := errors.New("behind")
		w.node("b", func(c *Config) { c.Position = func() Position { return position } })
		a := w.node("a", func(c *Config) {
			c.Heard = func(_ Peer, at Position) { heard.Store(at) }
			c.Withhold = func(req Request) error {
				if req.Kind == deafKind && heard.Load() == position {
					return behind
				}
				return nil
			}
		})
		if got := ask(a, "b:8099", Request{Kind: deafKind}); !errors.Is(got.err, behind) {
			w.Errorf("the call ends with %v", got.err)
		}
		w.mustEcho(a, "b:8099")
	})
}
