package httpserver

import (
	"crypto/tls"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/server/admission"
)

func newControlWithOneSlot() *admission.Controller {
	return admission.New(admission.Config{MaxRunning: 1, RoundTrip: func() time.Duration { return 0 }})
}

func TestHandshakeWaitsForItsTurn(t *testing.T) {
	withTLS(t, 0, func(t *testing.T, p *tlsPort) {
		control := newControlWithOneSlot()
		p.Admission.Store(control)
		var other admission.Ticket
		p.must(control.TryStart(admission.Request{Kind: admission.Connection}, &other))
		time.AfterFunc(time.Second, func() { other.Finish(admission.Outcome{}) })
		for range 3 { // Incomplete handshakes pass the slot on at once.
			_, err := p.dial(1).Write([]byte{tlsHandshakeByte})
			p.must(err)
		}
		synctest.Wait()

		start := time.Now()
		p.must(p.dialTLS().Handshake())
		if took := time.Since(start); took != time.Second {
			t.Errorf("the handshake took %v, but the slot became free after 1 s", took)
		}
	})
}

func TestSlowOrFailedHandshakeHoldsNoSlot(t *testing.T) {
	withTLS(t, 0, func(t *testing.T, p *tlsPort) {
		control := newControlWithOneSlot()
		p.Admission.Store(control)

		for _, start := range []string{"\x16\x03", "\x16 is no handshake"} {
			_, err := p.dial(1).Write([]byte(start))
			p.must(err)
		}
		slow := p.client.Clone()
		slow.VerifyConnection = func(tls.ConnectionState) error {
			time.Sleep(time.Second)
			if stats := control.Stats()[admission.Connection]; stats.Running > 0 {
				t.Errorf("while all handshakes wait for their clients: %+v", stats)
			}
			return nil
		}
		p.must(tls.Client(p.dial(1), slow).Handshake())
	})
}

func TestSpareConnectionNeedsNoTurn(t *testing.T) {
	withTLS(t, 1, func(t *testing.T, p *tlsPort) {
		control := newControlWithOneSlot()
		p.Admission.Store(control)
		p.must(control.TryStart(admission.Request{Kind: admission.Connection}, new(admission.Ticket)))

		p.expectResponse(p.dial(1), getRoot, "spare=false")
		spare := p.dialTLS()
		p.must(spare.Handshake())
		p.expectResponse(spare, getRoot, "tls=true spare=true")
	})
}
