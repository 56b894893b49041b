package transport

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
)

func TestActivityOnReplacedConnectionCounts(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		a, trust := w.startTLSNode("a", Require)
		w.startTLSNode("b", Require)
		call := callAsync(a, "b:8099", Request{Kind: delayedKind, Payload: []byte("3s")})
		time.Sleep(100 * time.Millisecond)
		trust.set(Require)
		time.Sleep(2 * time.Second)
		if quiet, dials := a.SinceLastActivity("b:8099"), a.Stats().Dials; quiet > 200*time.Millisecond || dials != 2 {
			w.Errorf("the peer works on a call and shows no activity for %v; %d connections", quiet, dials)
		}
		w.must((<-call).err)
	})
}

// A removed peer stays blocked if its certificate expires or its CA is retired while it is
// connected.
func TestRemovedPeerStaysBlockedAfterAnotherRefusal(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		b, trust := w.startTLSNode("b", Require)
		trust.refuse(&Refusal{ReasonRemoved, "removed"})
		c, _ := w.dialRawTLS("b:8099", authMessage{Node: "raw"})
		_, err := exchangeHellos(w.Context(), c, rawHello())
		w.must(err)
		trust.refuse(&Refusal{"date", "expired"})
		time.Sleep(time.Second)
		_, err = c.Write(encodeFrame(header{id: 1, kind: uint8(echoKind), timeoutMillis: 1000}, nil))
		w.must(err)
		time.Sleep(time.Second)
		if s := b.Stats(); s.FramesIn != 1 || s.Requests != 0 {
			w.Errorf("%d requests came, and %d were served", s.FramesIn, s.Requests)
		}
	})
}
