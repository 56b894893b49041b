package transport

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
)

func withMembers(n int) func(*Config) {
	return func(c *Config) { c.Members = func() int { return n } }
}

// An idle connection of a large cluster sends fewer heartbeats, but only if both ends announce that they expect fewer.
func TestIdleHeartbeats(t *testing.T) {
	for _, tc := range []struct {
		name           string
		caller, callee int // the cluster size that each end knows; an older node behaves like 0
		perMinute      uint64
	}{
		{"small cluster", 16, 16, 60},
		{"large cluster", 200, 200, 8},
		{"older callee", 200, 0, 60},
		{"older caller", 0, 200, 60},
	} {
		t.Run(tc.name, func(t *testing.T) {
			runWithNetwork(t, memnet.Config{}, func(w testEnv) {
				a, b := w.startNode("a", withMembers(tc.caller)), w.startNode("b", withMembers(tc.callee))
				w.mustEcho(a, "b:8099")
				time.Sleep(time.Minute)
				for _, s := range []Stats{a.Stats(), b.Stats()} {
					if got := s.FramesOut - 1; got+2 < tc.perMinute || got > tc.perMinute+2 || s.HeartbeatTimeouts != 0 {
						w.Errorf("%d heartbeats and %d timeouts in a minute, want about %d and none", got, s.HeartbeatTimeouts, tc.perMinute)
					}
				}
			})
		})
	}
}

func TestLargeClusterDetectsUnresponsivePeer(t *testing.T) {
	for _, tc := range []struct {
		name        string
		callTimeout time.Duration // 0 means that there is no call
		within      time.Duration
	}{
		{"pending call", time.Minute, 2100 * time.Millisecond},
		{"call that has timed out", 10 * time.Millisecond, 2100 * time.Millisecond},
		{"no call", 0, 27 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			runWithNetwork(t, memnet.Config{StallTimeout: time.Hour}, func(w testEnv) {
				a := w.startNode("a", withMembers(200))
				w.startNode("b", withMembers(200))
				w.mustEcho(a, "b:8099")
				time.Sleep(3100 * time.Millisecond)
				w.net.Pause("b")
				if tc.callTimeout > 0 {
					callAsync(a, "b:8099", Request{Kind: echoKind, Timeout: tc.callTimeout})
				}
				if time.Sleep(tc.within); a.Stats().HeartbeatTimeouts != 1 {
					w.Errorf("the connection is still open after %v", tc.within)
				}
				if err := callSync(a, "b:8099", Request{Kind: echoKind}).err; !errors.Is(err, ErrUnreachable) {
					w.Errorf("the next call returns %v, want ErrUnreachable", err)
				}
			})
		})
	}
}

// The callee must send heartbeats while a request arrives, although it has no request to work on yet.
func TestLargeClusterAllowsSlowRequest(t *testing.T) {
	runWithNetwork(t, memnet.Config{StreamBytes: 4 << 10, Link: memnet.Link{Delay: 100 * time.Millisecond}}, func(w testEnv) {
		a := w.startNode("a", withMembers(200))
		w.startNode("b", withMembers(200))
		got := callSync(a, "b:8099", Request{Kind: echoKind, Payload: make([]byte, 200<<10), Timeout: time.Minute})
		if got.err != nil || got.took < 8*time.Second {
			w.Errorf("the call returns %v after %v, want a slow success", got.err, got.took)
		}
	})
}

// A long poll keeps its connection alive with ordinary heartbeats, which do not count as activity.
func TestLongPollSendsFewHeartbeats(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		a := w.startNode("a", withMembers(200))
		b := w.startNode("b", withMembers(200), func(c *Config) { c.LongPoll = func(k Kind) bool { return k == delayedKind } })
		poll := callAsync(a, "b:8099", Request{Kind: delayedKind, Payload: []byte("8s")})
		time.Sleep(7 * time.Second)
		if frames, quiet := b.Stats().FramesOut, a.SinceLastActivity("b:8099"); frames > 8 || quiet < 6*time.Second {
			w.Errorf("the callee has sent %d frames in 7 s, and was last active %v ago", frames, quiet)
		}
		w.must((<-poll).err)
		// Other requests still get the frequent heartbeats.
		callAsync(a, "b:8099", Request{Kind: ignoredKind})
		if time.Sleep(time.Second); a.SinceLastActivity("b:8099") > 200*time.Millisecond {
			w.Errorf("the callee works on a request, and was last active %v ago", a.SinceLastActivity("b:8099"))
		}
	})
}

// The factor follows a complete position, where older nodes ignore it.
func TestHelloFormatWithIdleTicks(t *testing.T) {
	plain, want := rawHello(), rawHello(func(h *hello) { h.idleTicks = 13 })
	const bodyStart = magicBytes + 6
	body := want.appendTo(nil)[bodyStart:]
	if wantBody := append(append(plain.appendTo(nil)[bodyStart:], make([]byte, 24)...), 13); !bytes.Equal(body, wantBody) {
		t.Errorf("the hello is %x, want %x", body, wantBody)
	}
	if got, err := decodeHello(body); got != want || err != nil {
		t.Errorf("decoded %+v, %v, want %+v", got, err, want)
	}
}

// A call that fails before it is sent gets no response. It must not close a healthy connection, at whichever tick
// between two idle heartbeats it happens.
func TestLargeClusterSurvivesUnsentCall(t *testing.T) {
	const tick = 500 * time.Millisecond
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: 10 * time.Millisecond}}, func(w testEnv) {
		a, b := w.startNode("a", withMembers(200)), w.startNode("b", withMembers(200))
		start := time.Now()
		w.mustEcho(a, "b:8099")
		for idle := tick / 2; idle < 30*tick; idle += tick {
			// This exchange lies between a tick of the caller and the following tick of the callee. Each heartbeat of
			// the caller then arrives just after the callee has sent its own, so the callee does not respond to it.
			time.Sleep(tick - time.Since(start)%tick + time.Millisecond)
			w.mustEcho(a, "b:8099")
			time.Sleep(idle)
			if err := callSync(a, "b:8099", Request{Kind: echoKind, Node: "another node"}).err; !errors.Is(err, ErrWrongNode) {
				w.Fatalf("the call returns %v, want ErrWrongNode", err)
			}
			if time.Sleep(6 * tick); a.Stats().HeartbeatTimeouts+b.Stats().HeartbeatTimeouts != 0 {
				w.Fatalf("an unsent call after %v without calls has closed a healthy connection", idle)
			}
		}
	})
}
