package replica

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// fakeCaller is a transport that fails each call with err, refuses it if respondsImmediately is
// set, and otherwise holds it until completeAll.
type fakeCaller struct {
	err                 error
	respondsImmediately bool
	callCount           int
	alive               bool
	waiting             []func(transport.Response, error)
}

func (c *fakeCaller) SinceLastActivity(string) time.Duration {
	if c.alive {
		return 0
	}
	return time.Hour
}

func (c *fakeCaller) Call(_ string, _ transport.Request, done func(transport.Response, error)) {
	c.callCount++
	switch {
	case c.err != nil:
		done(transport.Response{}, c.err)
	case c.respondsImmediately:
		done(transport.Response{Status: statusRefusedBase + transport.Status(quorum.StorageDown), Payload: []byte("no")}, nil)
	default:
		c.waiting = append(c.waiting, done)
	}
}

func (c *fakeCaller) completeAll(err error) {
	waiting := c.waiting
	c.waiting = nil
	for _, done := range waiting {
		done(transport.Response{Status: transport.StatusBusy}, err)
	}
}

// sendMerges sends n merges of the given size, and returns how many the breaker allowed.
func sendMerges(p *Remote, c *fakeCaller, n, size int) int {
	before, o := c.callCount, objectOfSize(size)
	for range n {
		p.Merge(quorum.Merge{Object: o, Done: func(quorum.WriteReply) {}})
	}
	return c.callCount - before
}

// objectOfSize returns an object whose encoding has size bytes, or the smallest object with a value
// if that is larger.
func objectOfSize(size int) vclock.Object {
	o := newObject(strings.Repeat("v", size))
	value := &o.Siblings[0].Value
	for o.Size() > size && len(*value) > 0 {
		*value = (*value)[1:]
	}
	return o
}

func runBreakerTest(t *testing.T, cfg BreakerConfig, test func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b, c := NewBreaker(cfg), &fakeCaller{}
		test(t, NewRemote(c, "x", "addr", b), b, c)
		c.completeAll(transport.ErrClosed)
		if s := b.Stats(); s.Calls != 0 || s.Bytes != 0 {
			t.Errorf("at the end: %+v", s)
		}
	})
}

func wantState(t *testing.T, b *Breaker, want string) {
	t.Helper()
	if got := b.State(); got != want || b.Stats().State != want || b.allowsCalls() != (want != "open") {
		t.Errorf("state %s, usable %v, want %s", got, b.allowsCalls(), want)
	}
}

// The breaker opens while the calls are still in flight. It then allows one probe at a time, until
// any response arrives.
func TestBreakerOpensForUnresponsivePeer(t *testing.T) {
	var log bytes.Buffer
	cfg := BreakerConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	runBreakerTest(t, cfg, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
		sendMerges(p, c, 20, 10)
		time.Sleep(990 * time.Millisecond)
		wantState(t, b, "closed")
		time.Sleep(20 * time.Millisecond)
		wantState(t, b, "open")
		var got error
		p.Merge(quorum.Merge{Done: func(a quorum.WriteReply) { got = a.Err }})
		if e, ok := got.(*quorum.RefusedError); !ok || e.Reason != quorum.Unreachable ||
			!strings.Contains(e.Text, "breaker open") {
			t.Errorf("%v", got)
		}
		p.Forward(quorum.Forward{Done: func(_ quorum.PutResult, err error) { got = err }})
		if e, ok := got.(*quorum.RefusedError); !ok || e.Reason != quorum.Unreachable {
			t.Errorf("%v", got)
		}
		for range 3 {
			time.Sleep(time.Second)
			wantState(t, b, "half-open")
			if n := sendMerges(p, c, 5, 10); n != 1 {
				t.Errorf("%d let through while half open", n)
			}
			if b.allowsCalls() {
				t.Error("usable with the one call in flight")
			}
			time.Sleep(1300 * time.Millisecond)
			wantState(t, b, "open")
		}
		// The peer resumes, and responds to the oldest calls first.
		c.completeAll(nil)
		wantState(t, b, "closed")
		if n := sendMerges(p, c, 10, 10); n != 10 {
			t.Errorf("%d calls after the peer has responded", n)
		}
		if s := b.Stats(); s.Opened != 1 || s.FailedFast != 2+3*4 || s.Calls != 10 {
			t.Errorf("%+v", s)
		}
		if n := strings.Count(log.String(), "\n"); n != 2 {
			t.Errorf("%d lines: %s", n, log.String())
		}
	})
}

// A busy peer's backlog keeps growing, until its latency reaches half a minute. The breaker stays
// closed, because responses keep arriving.
func TestBreakerStaysClosedForSlowPeer(t *testing.T) {
	runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
		for range 100 {
			if n := sendMerges(p, c, 50, 10); n != 50 {
				t.Fatalf("%d of 50 calls let through", n)
			}
			time.Sleep(700 * time.Millisecond)
			late := &fakeCaller{waiting: c.waiting[:20]}
			c.waiting = c.waiting[20:]
			late.completeAll(nil)
		}
		if s := b.Stats(); s.Opened != 0 || s.FailedFast != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// When all nodes start at once, connections fail for a while. Calls must be allowed as soon as the
// peers are up.
func TestBreakerIgnoresConnectionErrors(t *testing.T) {
	runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
		c.err = transport.ErrUnreachable
		if n := sendMerges(p, c, 100, 10); n != 100 {
			t.Errorf("%d calls before it opened", n)
		}
		wantState(t, b, "closed")
		// A connection error does not close an open breaker either.
		c.err = nil
		sendMerges(p, c, 20, 10)
		time.Sleep(1300 * time.Millisecond)
		wantState(t, b, "open")
		c.completeAll(transport.ErrUnreachable)
		time.Sleep(1001 * time.Millisecond)
		c.err = transport.ErrUnreachable
		if n := sendMerges(p, c, 10, 10); n != 10 {
			t.Errorf("%d calls while half open", n)
		}
		wantState(t, b, "half-open")
		c.err, c.respondsImmediately = nil, true
		sendMerges(p, c, 1, 10)
		wantState(t, b, "closed")
	})
}

// A steady trickle of calls is enough to open the breaker. So are calls with a timeout below
// Patience, if some are always in flight.
func TestBreakerOpensOnTrickle(t *testing.T) {
	for name, end := range map[string]func(c *fakeCaller){
		"patient callers": func(*fakeCaller) {},
		"impatient callers": func(c *fakeCaller) {
			c.waiting[0](transport.Response{},
				transport.ErrTimeout)
			c.waiting = c.waiting[1:]
		},
	} {
		runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
			sendMerges(p, c, 1, 10)
			for range 10 {
				sendMerges(p, c, 1, 10)
				time.Sleep(300 * time.Millisecond)
				if len(c.waiting) > 0 {
					end(c)
				}
			}
			if s := b.Stats(); s.Opened == 0 {
				t.Errorf("%s: %+v", name, s)
			}
		})
	}
}

// If a peer's store hangs while the peer still serves reads and shows signs of life, the write lane
// opens after ten seconds. It must not open sooner, because the disk may just be busy.
func TestBreakerOpensOnHangingWrites(t *testing.T) {
	runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
		c.alive = true
		for i := range 1200 {
			n := sendMerges(p, c, 1, 10)
			if i < 1000 && n != 1 || i > 1025 && i < 1100 && n != 0 {
				t.Fatalf("%d writes let through after %d ms", n, 10*i)
			}
			c.respondsImmediately = true
			made := c.callCount
			if p.Read(quorum.Read{Done: func(quorum.ReadReply) {}}); c.callCount != made+1 {
				t.Fatalf("read %d was not let through", i)
			}
			c.respondsImmediately = false
			time.Sleep(10 * time.Millisecond)
		}
		if s := b.Stats(); s.Opened != 1 || b.closed.Load() {
			t.Errorf("%+v", s)
		}
	})
}

// If this process is paused for ten seconds, the lack of responses during the pause must not count
// against the peer.
func TestBreakerIgnoresLocalPause(t *testing.T) {
	runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
		b.timerArmed = true // simulate a timer that fires late, as in a paused process
		sendMerges(p, c, 20, 10)
		time.Sleep(10 * time.Second)
		b.checkPeer()
		wantState(t, b, "closed")
		time.Sleep(1001 * time.Millisecond)
		wantState(t, b, "open")
	})
}

// Events that say nothing about the peer's health do not open the breaker. These are short
// timeouts, local limits, responses of any kind, and forwarded puts that wait for other nodes.
func TestBreakerStaysClosed(t *testing.T) {
	longtest.Heavy(t)
	for name, run := range map[string]func(p *Remote, c *fakeCaller){
		"short budgets": func(p *Remote, c *fakeCaller) {
			sendMerges(p, c, 1, 10)
			time.Sleep(5 * time.Millisecond)
			c.completeAll(transport.ErrTimeout)
		},
		"local queue full": func(p *Remote, c *fakeCaller) {
			sendMerges(p, c, 1,
				10)
			c.completeAll(fmt.Errorf("%w: x", transport.ErrBusy))
		},
		"peer busy":              func(p *Remote, c *fakeCaller) { sendMerges(p, c, 1, 10); c.completeAll(nil) },
		"too large":              func(p *Remote, c *fakeCaller) { sendMerges(p, c, 1, 10); c.completeAll(transport.ErrTooLarge) },
		"local transport closed": func(p *Remote, c *fakeCaller) { sendMerges(p, c, 1, 10); c.completeAll(transport.ErrClosed) },
		"starting": func(p *Remote, c *fakeCaller) { // the peer does not know its cluster yet
			sendMerges(p, c, 1, 10)
			c.completeAll(fmt.Errorf("%w: x", transport.ErrWrongCluster))
		},
		"forwards": func(p *Remote, c *fakeCaller) {
			p.Forward(quorum.Forward{Done: func(quorum.PutResult, error) {}})
			time.Sleep(1500 * time.Millisecond)
			c.completeAll(transport.ErrTimeout)
		},
		"large": func(p *Remote, c *fakeCaller) {
			sendMerges(p, c, 1, 16<<20)
			time.Sleep(2500 * time.Millisecond)
			c.completeAll(nil)
		},
	} {
		runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
			for range 30 {
				run(p, c)
			}
			wantState(t, b, "closed")
			if s := b.Stats(); s.Opened != 0 || c.callCount != 30 {
				t.Errorf("%s: %d calls, %+v", name, c.callCount, s)
			}
		})
	}
}

// An inconclusive probe does not leave a half-open breaker stuck.
func TestBreakerProbesAgainAfterInconclusiveProbe(t *testing.T) {
	runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
		sendMerges(p, c, 10, 10)
		time.Sleep(1300 * time.Millisecond) // the peer does not respond
		wantState(t, b, "open")
		c.completeAll(transport.ErrTimeout)
		time.Sleep(1100 * time.Millisecond)
		for range 3 {
			if n := sendMerges(p, c, 3, 10); n != 1 {
				t.Errorf("%d let through", n)
			}
			c.completeAll(transport.ErrTimeout) // the call had a short timeout
			wantState(t, b, "half-open")
		}
		p.Forward(quorum.Forward{Done: func(quorum.PutResult, error) {}})
		time.Sleep(2300 * time.Millisecond)
		if n := sendMerges(p, c, 3, 10); n != 1 {
			t.Errorf("%d allowed while a forwarded put is in flight", n)
		}
	})
}

// No call is left whose response could close the lanes. A burst must not depend on a single probe.
func TestBreakerClosesWhenThePeerIsHeardAgain(t *testing.T) {
	sendReads := func(p *Remote, c *fakeCaller) int {
		before := c.callCount
		for range 32 {
			p.Read(quorum.Read{Done: func(quorum.ReadReply) {}})
		}
		return c.callCount - before
	}

	for name, isAllowed := range map[string]func(p *Remote, c *fakeCaller) bool{
		"reads":     func(p *Remote, c *fakeCaller) bool { return sendReads(p, c) == 32 },
		"writes":    func(p *Remote, c *fakeCaller) bool { return sendMerges(p, c, 32, 10) == 32 },
		"pings":     func(p *Remote, _ *fakeCaller) bool { return p.breaker.allowsWrites() },
		"Usable":    func(p *Remote, _ *fakeCaller) bool { return p.Usable() },
		"Answering": func(p *Remote, _ *fakeCaller) bool { return p.Answering() },
	} {
		runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, _ *Breaker, c *fakeCaller) {
			sendReads(p, c)
			sendMerges(p, c, 10, 10)
			time.Sleep(1300 * time.Millisecond)
			c.completeAll(transport.ErrUnreachable)
			if isAllowed(p, c) {
				t.Errorf("%s: the breaker has closed although the peer is silent", name)
			}

			c.alive = true
			if !isAllowed(p, c) {
				t.Errorf("%s: the breaker is open although the peer is back", name)
			}
		})
	}
}

// A peer with a hung disk sends heartbeats, and no call is in flight between one timeout and the next probe.
func TestBreakerStaysOpenWhileCallsTimeOut(t *testing.T) {
	runBreakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, _ *Breaker, c *fakeCaller) {
		c.alive = true
		for round := range 40 {
			if n := sendMerges(p, c, 10, 10); round >= 15 && n > 1 {
				t.Fatalf("round %d: %d calls were sent to the hung peer", round, n)
			}
			time.Sleep(1010 * time.Millisecond)
			c.completeAll(transport.ErrTimeout)
		}

		time.Sleep(2 * time.Second)
		if n := sendMerges(p, c, 10, 10); n != 10 {
			t.Errorf("only %d of 10 calls were sent 2 s after the last timeout", n)
		}
	})
}

// Calls to an unresponsive peer use at most MaxBytes of memory.
func TestBreakerBoundsBytes(t *testing.T) {
	runBreakerTest(t, BreakerConfig{MaxBytes: 1000}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
		if n := sendMerges(p, c, 20, 100); n != 10 {
			t.Errorf("%d calls of 100 bytes", n)
		}
		var got error
		p.Merge(quorum.Merge{Object: objectOfSize(100), Done: func(w quorum.WriteReply) { got = w.Err }})
		if e, ok := errors.AsType[*quorum.RefusedError](got); !ok || e.Reason != quorum.Busy {
			t.Errorf("%v", got)
		}
		p.Read(quorum.Read{Done: func(quorum.ReadReply) {}})
		if s := b.Stats(); s.Full != 11 || s.Bytes != 1000 || s.Calls != 11 || s.State != "closed" {
			t.Errorf("%+v", s)
		}
		c.completeAll(nil)
		if n := sendMerges(p, c, 2, 5000); n != 1 {
			t.Errorf("%d objects larger than the bound", n)
		}
	})
}

func TestLargeCallsLeaveRoomForSmallOnes(t *testing.T) {
	runBreakerTest(t, BreakerConfig{MaxBytes: 500_000}, func(t *testing.T, p *Remote, _ *Breaker, c *fakeCaller) {
		c.alive = true
		for range 20 {
			p.Merge(quorum.Merge{Object: objectOfSize(100_000), IsLargePut: true, Done: func(quorum.WriteReply) {}})
		}
		if c.callCount != 10 || p.Behind() || !p.LacksRoomFor(100_000) {
			t.Errorf("%d large calls were sent, Behind is %v, and LacksRoomFor is %v", c.callCount, p.Behind(), p.LacksRoomFor(100_000))
		}
		if n := sendMerges(p, c, 20, 50_000); n != 10 {
			t.Errorf("%d small calls were sent beside them", n)
		}

		c.completeAll(nil)
		if n := sendMerges(p, c, 2, 3_000_000); n != 1 || p.Behind() {
			t.Errorf("%d calls above the allowance were sent, and Behind is %v", n, p.Behind())
		}
	})
}

// A peer is overloaded if it shows signs of life and half of the allowed calls or bytes are in
// flight. An unresponsive peer is not overloaded.
func TestBreakerReportsOverloadedPeer(t *testing.T) {
	runBreakerTest(t, BreakerConfig{MaxBytes: 1_000_000}, func(t *testing.T, p *Remote, b *Breaker, c *fakeCaller) {
		for size, enough := range map[int]int{100_000: 6, 0: overloadCalls} {
			c.alive = true
			if sendMerges(p, c, enough-1, size); p.Behind() {
				t.Errorf("overloaded with %+v", b.Stats())
			}
			if sendMerges(p, c, 1, size); !p.Behind() {
				t.Errorf("not overloaded with %+v", b.Stats())
			}
			if c.alive = false; p.Behind() {
				t.Error("an unresponsive peer is reported as overloaded")
			}
			c.alive = true
			if c.completeAll(nil); p.Behind() {
				t.Error("overloaded without calls in flight")
			}
		}
	})
}

// instantCaller is a transport that immediately responds to every call with the same payload.
type instantCaller []byte

func (y instantCaller) Call(_ string, _ transport.Request, done func(transport.Response, error)) {
	done(transport.Response{Payload: y}, nil)
}

func (y instantCaller) SinceLastActivity(string) time.Duration { return 0 }

// BenchmarkRemote measures the cost of a call without the transport and the peer.
func BenchmarkRemote(b *testing.B) {
	o := newObject("a")
	b.Run("merge", func(b *testing.B) {
		p := NewRemote(instantCaller(encodeWriteReply(quorum.WriteReply{Durable: true})), "x", "addr",
			NewBreaker(BreakerConfig{}))
		m := quorum.Merge{Target: target, Object: o, Done: func(quorum.WriteReply) {}}
		b.ReportAllocs()
		for b.Loop() {
			p.Merge(m)
		}
	})
	b.Run("digest", func(b *testing.B) {
		p := NewRemote(instantCaller(transport.Join(encodeReadReply(quorum.ReadReply{Digest: o.Digest()}, true, false))), "x", "addr",
			NewBreaker(BreakerConfig{}))
		q := quorum.Read{Target: target, Digest: true, Done: func(quorum.ReadReply) {}}
		b.ReportAllocs()
		for b.Loop() {
			p.Read(q)
		}
	})
}

// BreakerStats holds a breaker's current state and its counters since NewBreaker.
type BreakerStats struct {
	State      string // "closed", "half-open" or "open"
	Opened     uint64 // transitions from closed to open
	FailedFast uint64 // calls rejected because the breaker was open or half-open
	Full       uint64 // calls rejected because of MaxBytes
	Calls      int    // number of calls in flight
	Bytes      int64  // total request size of the calls in flight
}

// Stats returns the breaker's statistics. The fields are not an atomic snapshot.
func (b *Breaker) Stats() BreakerStats {
	s := BreakerStats{State: b.State(), Opened: b.opened.Load(), FailedFast: b.failedFast.Load(), Full: b.full.Load()}
	b.mu.Lock()
	s.Calls, s.Bytes = b.calls, b.bytes
	b.mu.Unlock()
	return s
}

// State returns "closed", "half-open" or "open".
func (b *Breaker) State() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	state := "closed"
	for i := range b.lanes {
		// Report the state of the worse lane.
		switch l := &b.lanes[i]; {
		case !l.open:
		case !l.probing && time.Now().Before(l.nextProbeAt):
			return "open"
		default:
			state = "half-open"
		}
	}
	return state
}
