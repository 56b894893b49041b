package transport

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
)

func TestRoundTripEstimate(t *testing.T) {
	type sample struct{ at, took time.Duration } // in milliseconds

	for _, c := range []struct {
		rule    string
		samples []sample
		want    time.Duration
	}{
		{"a guess counts until the first sample", nil, 7},
		{"the first sample replaces the guess", []sample{{0, 300}}, 300},
		{"the late responses after a pause do not count", []sample{{0, 1}, {2000, 1900}, {2001, 900}}, 1},
		{"two slow periods show a longer distance", []sample{{0, 1}, {3000, 310}, {6000, 300}}, 300},
		{"one fast call in a period is enough", []sample{{0, 400}, {10, 2}, {20, 400}, {1000, 400}}, 2},
		{"an overload adds at most a second", []sample{{0, 5000}, {5000, 5000}}, 1000},
		{"one fast call ends an overload", []sample{{0, 5000}, {5000, 5000}, {5001, 1}}, 1},
	} {
		var e roundTripEstimate
		for _, s := range c.samples {
			e.add(s.took*time.Millisecond, time.Unix(1, 0).Add(s.at*time.Millisecond))
		}
		e.guess(7 * time.Millisecond)

		if got, _ := e.get(); got != c.want*time.Millisecond {
			t.Errorf("%s: got %v, want %v", c.rule, got, c.want*time.Millisecond)
		}
	}
}

func TestLargeCallsDoNotLengthenTheRoundTrip(t *testing.T) {
	const roundTrip = 100 * time.Millisecond
	network := memnet.Config{Link: memnet.Link{Delay: roundTrip / 2}, StreamBytes: 16 << 10}

	for _, kind := range []Kind{echoKind, delayedKind} { // The second kind has an empty response.
		runWithNetwork(t, network, func(w testEnv) {
			a, _ := w.startTLSNode("a", Plain)
			w.startTLSNode("b", Plain)

			request := Request{Kind: kind, Payload: make([]byte, 2*maxTimedBytes), Timeout: time.Minute}
			for range 3 {
				w.must(callSync(a, "b:8099", request).err)
			}

			if got, _ := a.RoundTrip("b:8099"); got != roundTrip {
				w.Errorf("kind %d: the round trip is %v, want %v", kind, got, roundTrip)
			}
		})
	}
}

func TestDistantPeerIsNotSilentDuringRenewal(t *testing.T) {
	const roundTrip = 500 * time.Millisecond

	for _, mode := range []Mode{Prefer, Require} {
		runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: roundTrip / 2}}, func(w testEnv) {
			a, trust := w.startTLSNode("a", mode)
			w.startTLSNode("b", mode)
			request := Request{Kind: delayedKind, Payload: []byte("0s"), Timeout: time.Minute}
			w.must(callSync(a, "b:8099", request).err)

			trust.set(mode)
			for a.Stats().Dials < 2 {
				time.Sleep(time.Millisecond)
			}

			call := callAsync(a, "b:8099", request)
			for ; len(call) == 0; time.Sleep(10 * time.Millisecond) {
				if quiet := a.SinceLastActivity("b:8099"); quiet > roundTrip {
					w.Fatalf("%s: the peer appears silent for %v", mode, quiet)
				}
			}
			w.must((<-call).err)

			if got, _ := a.RoundTrip("b:8099"); got != roundTrip {
				w.Errorf("%s: the round trip is %v, want %v", mode, got, roundTrip)
			}
		})
	}
}

// A small window makes a message travel in one flight per round trip, as TCP's slow start does.
func TestDistantPeerIsNotSilentBetweenFlights(t *testing.T) {
	const roundTrip = 500 * time.Millisecond
	network := memnet.Config{Link: memnet.Link{Delay: roundTrip / 2}, StreamBytes: 12 << 10}

	for _, mode := range []Mode{Plain, Require} {
		runWithNetwork(t, network, func(w testEnv) {
			a, _ := w.startTLSNode("a", mode)
			w.startTLSNode("b", mode)
			w.must(callSync(a, "b:8099", Request{Kind: echoKind, Timeout: time.Minute}).err)
			time.Sleep(3 * time.Second)

			start := time.Now()
			call := callAsync(a, "b:8099", Request{Kind: echoKind, Payload: make([]byte, 60<<10), Timeout: time.Minute})
			for ; len(call) == 0; time.Sleep(10 * time.Millisecond) {
				if quiet := min(a.SinceLastActivity("b:8099"), time.Since(start)); quiet > roundTrip {
					w.Fatalf("%s: the peer appears silent for %v", mode, quiet)
				}
			}
			w.must((<-call).err)
		})
	}
}
