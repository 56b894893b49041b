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
	"cartwheel/quorum"
)

// caller is a transport that keeps calls until they are answered, or answers with err.
type caller struct {
	err     error
	answers bool
	made    int
	alive   bool
	waiting []func(transport.Response, error)
}

func (c *caller) Quiet(string) time.Duration {
	if c.alive {
		return 0
	}
	return time.Hour
}

func (c *caller) Call(_ string, _ transport.Request, done func(transport.Response, error)) {
	c.made++
	switch {
	case c.err != nil:
		done(transport.Response{}, c.err)
	case c.answers:
		done(transport.Response{Status: statusRefusedBase + transport.Status(quorum.StorageDown), Payload: []byte("no")}, nil)
	default:
		c.waiting = append(c.waiting, done)
	}
}

func (c *caller) answerAll(err error) {
	waiting := c.waiting
	c.waiting = nil
	for _, done := range waiting {
		done(transport.Response{Status: transport.StatusBusy}, err)
	}
}

// tried makes n merges and returns how many were let through.
func tried(p *Remote, c *caller, n, size int) int {
	before := c.made
	for range n {
		p.Merge(quorum.Merge{Encoded: make([]byte, size), Done: func(quorum.WriteReply) {}})
	}
	return c.made - before
}

func breakerTest(t *testing.T, cfg BreakerConfig, test func(t *testing.T, p *Remote, b *Breaker, c *caller)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b, c := NewBreaker(cfg), &caller{}
		test(t, NewRemote(c, "x", "addr", b), b, c)
		c.answerAll(transport.ErrClosed)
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

// Silence is noticed while the calls are still awaited; then one call at a time tries, until
// anything is answered.
func TestBreakerOpensOnSilence(t *testing.T) {
	var log bytes.Buffer
	cfg := BreakerConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	breakerTest(t, cfg, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
		tried(p, c, 20, 10)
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
			if n := tried(p, c, 5, 10); n != 1 {
				t.Errorf("%d let through while half open", n)
			}
			if b.allowsCalls() {
				t.Error("usable with the one call under way")
			}
			time.Sleep(1300 * time.Millisecond)
			wantState(t, b, "open")
		}
		// It goes on, and answers first what was asked first.
		c.answerAll(nil)
		wantState(t, b, "closed")
		if n := tried(p, c, 10, 10); n != 10 {
			t.Errorf("%d calls once it answers", n)
		}
		if s := b.Stats(); s.Opened != 1 || s.FailedFast != 2+3*4 || s.Calls != 10 {
			t.Errorf("%+v", s)
		}
		if n := strings.Count(log.String(), "\n"); n != 2 {
			t.Errorf("%d lines: %s", n, log.String())
		}
	})
}

// A busy peer has ever more to do and answers ever later, in the end after half a minute, but it answers.
func TestBreakerStaysClosedToTheSlow(t *testing.T) {
	breakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
		for range 100 {
			if n := tried(p, c, 50, 10); n != 50 {
				t.Fatalf("%d of 50 calls let through", n)
			}
			time.Sleep(700 * time.Millisecond)
			late := &caller{waiting: c.waiting[:20]}
			c.waiting = c.waiting[20:]
			late.answerAll(nil)
		}
		if s := b.Stats(); s.Opened != 0 || s.FailedFast != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// All nodes start at once: for a while nobody can be reached, and then everybody must be.
func TestBreakerStaysClosedToTheUnreachable(t *testing.T) {
	breakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
		c.err = transport.ErrUnreachable
		if n := tried(p, c, 100, 10); n != 100 {
			t.Errorf("%d calls before it opened", n)
		}
		wantState(t, b, "closed")
		// Nor does it close one that silence has opened.
		c.err = nil
		tried(p, c, 20, 10)
		time.Sleep(1300 * time.Millisecond)
		wantState(t, b, "open")
		c.answerAll(transport.ErrUnreachable)
		time.Sleep(1001 * time.Millisecond)
		c.err = transport.ErrUnreachable
		if n := tried(p, c, 10, 10); n != 10 {
			t.Errorf("%d calls while half open", n)
		}
		wantState(t, b, "half-open")
		c.err, c.answers = nil, true
		tried(p, c, 1, 10)
		wantState(t, b, "closed")
	})
}

// A steady trickle of calls is enough to notice, and so are callers with less time than Patience
// if there are always some.
func TestBreakerOpensOnTrickle(t *testing.T) {
	for name, end := range map[string]func(c *caller){
		"patient callers": func(*caller) {},
		"impatient callers": func(c *caller) {
			c.waiting[0](transport.Response{},
				transport.ErrTimeout)
			c.waiting = c.waiting[1:]
		},
	} {
		breakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
			tried(p, c, 1, 10)
			for range 10 {
				tried(p, c, 1, 10)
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

// A peer whose store hangs, while it answers reads and shows that it lives, is left alone with
// writes after ten seconds; not sooner, as its disk may be busy.
func TestBreakerOpensOnHangingWrites(t *testing.T) {
	breakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
		c.alive = true
		for i := range 1200 {
			n := tried(p, c, 1, 10)
			if i < 1000 && n != 1 || i > 1025 && i < 1100 && n != 0 {
				t.Fatalf("%d writes let through after %d ms", n, 10*i)
			}
			c.answers = true
			made := c.made
			if p.Read(quorum.Read{Done: func(quorum.ReadReply) {}}); c.made != made+1 {
				t.Fatalf("read %d was not let through", i)
			}
			c.answers = false
			time.Sleep(10 * time.Millisecond)
		}
		if s := b.Stats(); s.Opened != 1 || b.closed.Load() {
			t.Errorf("%+v", s)
		}
	})
}

// This process was held up for ten seconds: that nothing came then says nothing about the peer.
func TestBreakerForgivesItsOwnPause(t *testing.T) {
	breakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
		b.timerArmed = true // as if the timer ran: it comes late, as in a process that was stopped
		tried(p, c, 20, 10)
		time.Sleep(10 * time.Second)
		b.checkPeer()
		wantState(t, b, "closed")
		time.Sleep(1001 * time.Millisecond)
		wantState(t, b, "open")
	})
}

// What says nothing about the peer does not open the breaker: callers with little time, this
// node's own bounds, answers of any kind, and forwarded puts that wait for others.
//
//test:heavy
func TestBreakerStaysClosed(t *testing.T) {
	for name, run := range map[string]func(p *Remote, c *caller){
		"short budgets": func(p *Remote, c *caller) {
			tried(p, c, 1, 10)
			time.Sleep(5 * time.Millisecond)
			c.answerAll(transport.ErrTimeout)
		},
		"busy here": func(p *Remote, c *caller) {
			tried(p, c, 1,
				10)
			c.answerAll(fmt.Errorf("%w: x", transport.ErrBusy))
		},
		"busy there":   func(p *Remote, c *caller) { tried(p, c, 1, 10); c.answerAll(nil) },
		"too large":    func(p *Remote, c *caller) { tried(p, c, 1, 10); c.answerAll(transport.ErrTooLarge) },
		"closing here": func(p *Remote, c *caller) { tried(p, c, 1, 10); c.answerAll(transport.ErrClosed) },
		"starting": func(p *Remote, c *caller) { // and does not know its cluster yet
			tried(p, c, 1, 10)
			c.answerAll(fmt.Errorf("%w: x", transport.ErrWrongCluster))
		},
		"forwards": func(p *Remote, c *caller) {
			p.Forward(quorum.Forward{Done: func(quorum.PutResult, error) {}})
			time.Sleep(1500 * time.Millisecond)
			c.answerAll(transport.ErrTimeout)
		},
		"large": func(p *Remote, c *caller) {
			tried(p, c, 1, 16<<20)
			time.Sleep(2500 * time.Millisecond)
			c.answerAll(nil)
		},
	} {
		breakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
			for range 30 {
				run(p, c)
			}
			wantState(t, b, "closed")
			if s := b.Stats(); s.Opened != 0 || c.made != 30 {
				t.Errorf("%s: %d calls, %+v", name, c.made, s)
			}
		})
	}
}

// A half-open breaker is not stuck by a call that ends without telling anything.
func TestBreakerHalfOpenGoesOn(t *testing.T) {
	breakerTest(t, BreakerConfig{}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
		tried(p, c, 10, 10)
		time.Sleep(1300 * time.Millisecond) // nobody answers
		wantState(t, b, "open")
		c.answerAll(transport.ErrTimeout)
		time.Sleep(1100 * time.Millisecond)
		for range 3 {
			if n := tried(p, c, 3, 10); n != 1 {
				t.Errorf("%d let through", n)
			}
			c.answerAll(transport.ErrTimeout) // its caller had no time
			wantState(t, b, "half-open")
		}
		p.Forward(quorum.Forward{Done: func(quorum.PutResult, error) {}})
		time.Sleep(2300 * time.Millisecond)
		if n := tried(p, c, 3, 10); n != 1 {
			t.Errorf("%d let through beside a forwarded put that waits", n)
		}
	})
}

// A silent peer holds no more of this node's memory than MaxBytes.
func TestBreakerBoundsBytes(t *testing.T) {
	breakerTest(t, BreakerConfig{MaxBytes: 1000}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
		if n := tried(p, c, 20, 100); n != 10 {
			t.Errorf("%d calls of 100 bytes", n)
		}
		var got error
		p.Merge(quorum.Merge{Encoded: make([]byte, 100), Done: func(w quorum.WriteReply) { got = w.Err }})
		if e, ok := errors.AsType[*quorum.RefusedError](got); !ok || e.Reason != quorum.Busy {
			t.Errorf("%v", got)
		}
		p.Read(quorum.Read{Done: func(quorum.ReadReply) {}})
		if s := b.Stats(); s.Full != 11 || s.Bytes != 1000 || s.Calls != 11 || s.State != "closed" {
			t.Errorf("%+v", s)
		}
		c.answerAll(nil)
		if n := tried(p, c, 2, 5000); n != 1 {
			t.Errorf("%d objects larger than the bound", n)
		}
	})
}

// A peer that lives and has half of what may wait for it is behind; one that is silent is not, it is away.
func TestBreakerSaysWhoIsBehind(t *testing.T) {
	breakerTest(t, BreakerConfig{MaxBytes: 1000}, func(t *testing.T, p *Remote, b *Breaker, c *caller) {
		for size, enough := range map[int]int{100: 6, 0: overloadCalls} {
			c.alive = true
			if tried(p, c, enough-1, size); p.Behind() {
				t.Errorf("behind with %+v", b.Stats())
			}
			if tried(p, c, 1, size); !p.Behind() {
				t.Errorf("not behind with %+v", b.Stats())
			}
			if c.alive = false; p.Behind() {
				t.Error("a silent peer is behind")
			}
			c.alive = true
			if c.answerAll(nil); p.Behind() {
				t.Error("behind with nothing to do")
			}
		}
	})
}

// yes is a transport whose every call is answered at once with the same payload.
type yes []byte

func (y yes) Call(_ string, _ transport.Request, done func(transport.Response, error)) {
	done(transport.Response{Payload: y}, nil)
}

func (y yes) Quiet(string) time.Duration { return 0 }

// BenchmarkRemote is what a call costs beside the transport and the peer.
func BenchmarkRemote(b *testing.B) {
	o := object("a")
	b.Run("merge", func(b *testing.B) {
		p := NewRemote(yes(encodeWriteReply(quorum.WriteReply{Durable: true})), "x", "addr",
			NewBreaker(BreakerConfig{}))
		m := quorum.Merge{Target: target, Object: o, Encoded: o.Append(nil), Done: func(quorum.WriteReply) {}}
		b.ReportAllocs()
		for b.Loop() {
			p.Merge(m)
		}
	})
	b.Run("digest", func(b *testing.B) {
		p := NewRemote(yes(encodeReadReply(quorum.ReadReply{Digest: o.Digest()}, true, false)), "x", "addr",
			NewBreaker(BreakerConfig{}))
		q := quorum.Read{Target: target, Digest: true, Done: func(quorum.ReadReply) {}}
		b.ReportAllocs()
		for b.Loop() {
			p.Read(q)
		}
	})
}
