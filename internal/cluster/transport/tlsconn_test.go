package transport

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
)

// BBR regularly reduces TCP's window to four segments, so one record can take several round trips.
func TestPartialRecordIsSignOfLife(t *testing.T) {
	const roundTrip = 500 * time.Millisecond
	network := memnet.Config{Link: memnet.Link{Delay: roundTrip / 2}, StreamBytes: 3 << 10}

	runWithNetwork(t, network, func(w testEnv) {
		a, _ := w.startTLSNode("a", Require)
		w.startTLSNode("b", Require)
		w.mustEcho(a, "b:8099")

		start := time.Now()
		call := callAsync(a, "b:8099", Request{Kind: echoKind, Payload: make([]byte, 30<<10), Timeout: time.Minute})
		for ; len(call) == 0; time.Sleep(10 * time.Millisecond) {
			if quiet := min(a.SinceLastActivity("b:8099"), time.Since(start)); quiet > roundTrip {
				w.Fatalf("the peer appears silent for %v", quiet)
			}
		}
		w.must((<-call).err)

		time.Sleep(5 * time.Second)
		if quiet := a.SinceLastActivity("b:8099"); quiet < 4*time.Second {
			w.Errorf("the idle peer appears to have been active %v ago", quiet)
		}
	})
}
