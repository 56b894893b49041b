package transport

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
)

// A probe has one second for both directions, so its packets cannot wait for earlier packets.
func TestPacketsDoNotWaitForAcknowledgements(t *testing.T) {
	const oneWay = 250 * time.Millisecond

	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: oneWay}}, func(w testEnv) {
		a, _ := w.startTLSNode("a", Require)
		b, _ := w.startTLSNode("b", Require)
		w.must(b.Gossip().Packets().SetReadDeadline(time.Now().Add(time.Minute)))

		for i := range 20 {
			start := time.Now()
			_, err := a.Gossip().Packets().WriteTo([]byte("ping"), Addr("b:8099"))
			w.must(err)
			_, _, err = b.Gossip().Packets().ReadFrom(make([]byte, 16))
			w.must(err)

			if took := time.Since(start); i > 0 && took != oneWay { // The first packet needs a handshake.
				w.Fatalf("packet %d took %v, want %v", i, took, oneWay)
			}
		}
	})
}

func TestLaterPacketsDoNotKeepDeadConnectionOpen(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		a, _ := w.startTLSNode("a", Require)
		b, _ := w.startTLSNode("b", Require)
		if !w.packetArrives(a, b) {
			w.Fatal("the first packet is lost")
		}

		// The delayed data blocks its stream, like a segment that waits for its retransmission.
		w.net.SetLink("a", "b", memnet.Link{Delay: 10 * time.Second})
		start := time.Now()
		w.packetArrives(a, b)
		w.net.SetLink("a", "b", memnet.Link{})

		for !w.packetArrives(a, b) {
			if waited := time.Since(start); waited > 2200*time.Millisecond {
				w.Fatalf("no packet has arrived for %v", waited)
			}
		}
	})
}

func TestUnacknowledgedPacketIsSentAgain(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		a, _ := w.startTLSNode("a", Require)
		b, trust := w.startTLSNode("b", Require)

		for i := range 3 {
			if !w.packetArrives(a, b) {
				w.Fatalf("packet %d is lost", i)
			}
			time.Sleep(time.Second) // The acknowledgement arrives, and the connection becomes idle.
			trust.set(Require)      // The peer will close the connection when it reads the next packet.
		}
	})
}
