package load

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/tools/bench/workload"
)

// MaxOps excludes the warm-up, and the rate refers to the time that the operations took.
func TestMaxOpsEndsRunEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNodes(respondAfter10ms)
		c := f.loadConfig(t, "put", 6, time.Hour)
		c.WarmUp, c.MaxOps = time.Second, 1200
		if all := f.run(t, c).Ops[0]; all.Count != 1200 || math.Abs(all.Rate-600) > 5 {
			t.Errorf("%d operations at %.0f per second, want 1200 at 600", all.Count, all.Rate)
		}
	})
}

// The operations that an open loop has scheduled for the time after Stop are neither sent nor missed.
func TestStopEndsRunEarly(t *testing.T) {
	for _, rate := range []float64{0, 600} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeNodes(respondAfter10ms).loadConfig(t, "put", 6, time.Hour)
			c.WarmUp, c.Rate = time.Second, rate
			if rate > 0 {
				c.Clients = 100
			}

			run := New(c)
			time.AfterFunc(3*time.Second, run.Stop)
			outcome, err := run.Do(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			all := outcome.Ops[0]
			isComplete := all.Failed() == 0 && math.Abs(float64(all.Count)-1200) <= 6
			if !isComplete || math.Abs(all.Rate-600) > 5 || len(outcome.Timeline) != 2 {
				t.Errorf("rate %v: got %+v in %d intervals, want 1200 operations in 2", rate, all, len(outcome.Timeline))
			}
		})
	}
}

// In a closed loop, each client executes one operation after the other. Only the operations of the
// measured time are counted.
func TestClosedLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNodes(respondAfter10ms)
		c := f.loadConfig(t, "ycsb-a", 6, 3500*time.Millisecond)
		c.WarmUp = 1200 * time.Millisecond
		start := time.Now()
		warmUpTime := make(chan time.Duration, 1) // The callback runs in a timer's goroutine.
		c.OnMeasurementStart = func() { warmUpTime <- time.Since(start) }
		o := f.run(t, c)
		measuredFrom := <-warmUpTime
		if took := time.Since(start); took != c.WarmUp+c.For || measuredFrom != c.WarmUp {
			t.Errorf("took %v, measuring after %v", took, measuredFrom)
		}
		all := o.Ops[0]
		if all.Kind != "all" || math.Abs(float64(all.Count)-6*350) > 6 || math.Abs(all.Rate-600) > 2 || len(all.Errors) > 0 || all.NotFound != 0 {
			t.Errorf("%+v", all)
		}
		if l := all.Latency; l.P50 < 9990 || l.Max > 10010 || l.Min < 9990 {
			t.Errorf("latency %v to %v, want 10 ms", l.Min, l.Max)
		}
		if o.Ops[1].Kind != "get" || o.Ops[2].Kind != "put" || o.Ops[1].Count+o.Ops[2].Count != all.Count {
			t.Errorf("kinds %+v", o.Ops[1:])
		}
		if len(o.Timeline) != 4 || o.Timeline[3].Seconds != 0.5 {
			t.Fatalf("timeline %+v", o.Timeline)
		}
		sum := int64(0)
		for i, p := range o.Timeline {
			sum += p.Count
			if math.Abs(p.P50-10_000) > 100 || p.Max < 9_900 || p.At != float64(i) {
				t.Errorf("point %+v", p)
			}
		}
		// Allow for the operations that span the start or the end.
		if math.Abs(float64(sum-all.Count)) > 6 {
			t.Errorf("%d on the timeline, %d in all", sum, all.Count)
		}
		if a, b := f.dials["a:1"], f.dials["b:1"]; min(a, b) < 3 || max(a, b) > c.Clients {
			t.Errorf("connections %v", f.dials)
		}
	})
}

// The baseline contains the operations that were due in the first part, even if they finish later.
func TestBaseline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faultBegins := time.Now().Add(1495 * time.Millisecond)
		f := newFakeNodes(func(int, request) reply {
			if time.Now().Before(faultBegins.Add(-10 * time.Millisecond)) {
				return reply{delay: 10 * time.Millisecond}
			}
			return reply{raw: statusResponse(503), delay: 200 * time.Millisecond}
		})
		c := f.loadConfig(t, "put", 1, 3*time.Second)
		c.WarmUp, c.Baseline = 500*time.Millisecond, time.Second
		o := f.run(t, c)
		if b := o.Baseline[0]; b.Count != 100 || b.Rate != 99 || b.Failed() != 1 || o.Baseline[1].Kind != "put" || o.Ops[0].Failed() <= 1 {
			t.Errorf("baseline %+v, total %+v", o.Baseline, o.Ops[0])
		}
	})
}

// A stall of 200 ms appears in the latency of every operation that was due during the stall,
// because the schedule continues while nothing is sent.
func TestOpenLoopCountsFromTheIntendedStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNodes(func(seq int, _ request) reply {
			if seq == 301 { // due 300 ms after the start
				return reply{delay: 200 * time.Millisecond}
			}
			return reply{}
		})
		c := f.loadConfig(t, "put", 1, time.Second)
		c.Rate, c.Interval = 1000, 100*time.Millisecond
		o := f.run(t, c)
		all := o.Ops[0]
		if all.Count != 1000 || all.Rate != 1000 || len(all.Errors) > 0 || all.Latency.P50 > 10 {
			t.Errorf("%+v", all)
		}
		// The stalled operation took 200 ms, and the following operations took 199 ms, 198 ms, and
		// so on down to 1 ms.
		for got, want := range map[float64]float64{all.Latency.P999: 199_000, all.Latency.P99: 190_000, all.Latency.P90: 100_000} {
			if math.Abs(got-want) > 1100 {
				t.Errorf("a percentile is %v us, want %v", got, want)
			}
		}
		// No operation finished in the interval within the stall, and the whole backlog finished
		// when the stall ended.
		if p := o.Timeline; p[4].Count != 0 || p[5].Count != 300 || math.Abs(p[5].Max-200_000) > 2000 {
			t.Errorf("timeline %+v", p)
		}
	})
}

// The clients' schedules interleave, so that the operations of all clients together are evenly
// spaced.
func TestOpenLoopIsStaggered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var last time.Time
		f := newFakeNodes(func(seq int, r request) reply {
			mu.Lock()
			defer mu.Unlock()
			if gap := r.receivedAt.Sub(last); seq > 1 && (gap < 999*time.Microsecond || gap > 1001*time.Microsecond) {
				t.Errorf("request %d came %v after the one before", seq, gap)
			}
			last = r.receivedAt
			return reply{}
		})
		c := f.loadConfig(t, "put", 10, time.Second)
		c.Rate, c.WarmUp = 1000, 505*time.Millisecond
		if o := f.run(t, c); f.seq != 1505 || o.Ops[0].Count != 1000 {
			t.Errorf("%d requests, %d recorded", f.seq, o.Ops[0].Count)
		}
	})
}

// A backlog that never clears does not extend the run, and its operations are counted as unsent.
func TestOpenLoopCountsUnsentOperations(t *testing.T) {
	for _, warm := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeNodes(respondAfter10ms)
			c := f.loadConfig(t, "put", 2, 2*time.Second)
			c.Rate, c.WarmUp = 1000, warm // The two clients manage only 200 per second.
			start := time.Now()
			o := f.run(t, c)
			if took := time.Since(start); took > c.WarmUp+c.For+10*time.Millisecond {
				t.Errorf("took %v", took)
			}
			// The backlog of the warm-up is discarded, so the results are the same with and without
			// a warm-up.
			all := o.Ops[0]
			if all.Count+all.Errors["unsent"] != 2000 || math.Abs(float64(all.Count)-400) > 2 || math.Abs(all.Rate-200) > 2 {
				t.Errorf("%d operations and %d unsent, want 400 and the rest of 2000", all.Count, all.Errors["unsent"])
			}
			if all.Latency.Max < 1.55e6 || all.Latency.Max > 1.7e6 {
				t.Errorf("longest wait %v us, want 1.6 s", all.Latency.Max)
			}
		})
	}
}

// An unresponsive node delays the end of a run by at most drainTime. An operation that finishes
// after the end is counted, and the rate is that of four clients with 300 ms each.
func TestRequestsInFlightGetLimitedTimeAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		f := newFakeNodes(func(int, request) reply {
			return reply{hang: time.Since(start) > 500*time.Millisecond, delay: 300 * time.Millisecond}
		})
		o := f.run(t, f.loadConfig(t, "put", 4, 500*time.Millisecond))
		if all := o.Ops[0]; all.Count != 8 || math.Abs(all.Rate-4/0.3) > 0.01 || time.Since(start) != 600*time.Millisecond {
			t.Errorf("late operations: %+v after %v", all, time.Since(start))
		}
		o = f.run(t, f.loadConfig(t, "put", 4, time.Second))
		if took := time.Since(start) - 600*time.Millisecond; took != time.Second+drainTime || o.Ops[0].Errors["unfinished"] != 4 {
			t.Errorf("took %v, errors %v", took, o.Ops[0].Errors)
		}
	})
}

// Cancellation stops the run, whether a client is waiting for a response or for its next scheduled
// operation.
func TestCancellationStopsTheRun(t *testing.T) {
	for _, rate := range []float64{0, 0.1} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeNodes(func(seq int, _ request) reply { return reply{hang: seq == 77, delay: 10 * time.Millisecond} })
			c := f.loadConfig(t, "put", 3, time.Hour)
			c.Rate = rate
			ctx, cancel := context.WithTimeout(t.Context(), 2345*time.Millisecond)
			defer cancel()
			start := time.Now()
			if _, err := New(c).Do(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 2345*time.Millisecond {
				t.Errorf("%v after %v", err, time.Since(start))
			}
			f.wg.Wait()
		})
	}
}

func TestRunFailsIfNoTargetIsReachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNodes(respondAfter10ms)
		f.down["a:1"], f.down["b:1"] = true, true
		if o, err := New(f.loadConfig(t, "put", 2, time.Second)).Do(t.Context()); err == nil || !strings.Contains(err.Error(), "refused") {
			t.Errorf("Do = %v, %v", o, err)
		}
	})
}

// The clients of a dead node fail over to another node. While all nodes are down, the clients back
// off.
func TestReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNodes(respondAfter10ms)
		time.AfterFunc(505*time.Millisecond, func() { f.kill("a:1") })
		all := f.run(t, f.loadConfig(t, "put", 1, 2*time.Second)).Ops[0]
		// The client loses its connection to each node, and fails once to reconnect to the dead node.
		if errs := all.Errors["connection"]; errs != 3 || len(all.Errors) > 1 || all.Count < 195 {
			t.Errorf("%d operations, errors %v, want 3 connection errors", all.Count, all.Errors)
		}
		f = newFakeNodes(respondAfter10ms)
		time.AfterFunc(time.Second, func() { f.kill("a:1"); f.kill("b:1") })
		// With a backoff of half a second, each client makes about 40 attempts, plus a few with
		// shorter pauses.
		if n := f.run(t, f.loadConfig(t, "get", 2, 20*time.Second)).Ops[0].Errors["connection"]; n < 60 || n > 140 {
			t.Errorf("%d connection errors", n)
		}
	})
}

// An update writes with the context that it has just read, or without a context if the key was not
// found.
func TestUpdateSendsTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		last := ""
		f := newFakeNodes(func(seq int, r request) reply {
			if r.Method == "GET" {
				if last = fmt.Sprintf("context-%d", seq); seq%4 == 1 {
					last = ""
					return reply{raw: statusResponse(404), delay: time.Millisecond}
				}
				return reply{raw: strings.Replace(okGet, "abc=", last, 1), delay: time.Millisecond}
			}
			if got := r.Header.Get("X-Riak-Vclock"); got != last || len(r.body) != 1024 {
				t.Errorf("the write after %q has %q and %d bytes", last, got, len(r.body))
			}
			return reply{delay: 2 * time.Millisecond}
		})
		o := f.run(t, f.loadConfig(t, "ycsb-f", 1, time.Second))
		for _, op := range o.Ops {
			if op.Kind == "update" && (op.Latency.Min < 2990 || op.Latency.Max > 3010 || op.NotFound == 0) {
				t.Errorf("%+v, want updates of 3 ms", op)
			}
		}
	})
}

func TestSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNodes(func(seq int, _ request) reply {
			if seq%10 == 0 {
				return reply{raw: statusResponse(503), delay: 10 * time.Millisecond}
			}
			return reply{delay: 10 * time.Millisecond}
		})
		c := f.loadConfig(t, "put", 1, 4*time.Second)
		c.WarmUp = 2 * time.Second
		r := New(c)
		if s := r.Snapshot(); s.Phase != "connecting" {
			t.Errorf("before: %+v", s)
		}
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := r.Do(t.Context()); err != nil {
				t.Error(err)
			}
		})
		for _, want := range []string{"warm-up", "measuring"} {
			time.Sleep(1555 * time.Millisecond)
			s := r.Snapshot()
			if s.Phase != want || s.Rate != 90 || math.Abs(s.P50-10_000) > 100 || s.Errors < 8 || s.Ops < 9*s.Errors-9 {
				t.Errorf("%s: %+v", want, s)
			}
		}
		wg.Wait()
		f.wg.Wait()
	})
}

// Fill writes every key despite intermittent errors, dropped connections and timeouts.
func TestFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var hung sync.Map
		stored := map[string]int{}
		f := newFakeNodes(func(seq int, r request) reply {
			switch {
			case seq%11 == 3, seq%11 == 4:
				return reply{raw: statusResponse(503)}
			case seq%11 == 7:
				return reply{raw: drop}
			case seq%110 == 9:
				// Three timeouts of one key would exhaust fillRetryTimeout.
				if _, again := hung.LoadOrStore(r.URL.Path, true); again {
					return reply{raw: drop}
				}
				return reply{hang: true}
			}
			mu.Lock()
			defer mu.Unlock()
			stored[strings.TrimPrefix(r.URL.Path, "/buckets/b/keys/")] = len(r.body)
			return reply{delay: time.Millisecond}
		})
		c := f.loadConfig(t, "put", 8, 0)
		var done atomic.Int64
		if err := Fill(t.Context(), c, &done); err != nil || done.Load() != 10_000 {
			t.Fatalf("%v after %d", err, done.Load())
		}
		for i := range int64(10_000) {
			if stored[fmt.Sprintf("user%010d", i)] != 1024 {
				t.Errorf("%s: %d bytes", KeyName(i), stored[KeyName(i)])
			}
		}
		f.wg.Wait()
	})
}

func TestFillGivesUp(t *testing.T) {
	for want, response := range map[string]reply{"status 400": {raw: statusResponse(400)}, "gave up after 30s: status 503": {raw: statusResponse(503)}, "no response within the timeout": {hang: true}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeNodes(func(int, request) reply { return response })
			start := time.Now()
			err := Fill(t.Context(), f.loadConfig(t, "put", 8, 0), new(atomic.Int64))
			took := time.Since(start)
			f.wg.Wait()
			// Eight clients retry for 30 s, at most twice per second after the first attempts.
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "user00000000") || took > 45*time.Second || f.seq > 8*100 {
				t.Errorf("%v after %v and %d requests, want %s", err, took, f.seq, want)
			}
		})
	}
}

// Config.Connect directs the same load to another store.
func TestConnectReplacesTheHTTPClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeNodes(nil).loadConfig(t, "put", 3, time.Second)
		odd := errors.New("odd")
		c.Connect = func(_ context.Context, i int) (Operate, error) {
			return func(_ context.Context, op workload.Op) error {
				time.Sleep(time.Millisecond)
				if i == 2 {
					return odd
				}
				return nil
			}, nil
		}
		o, err := New(c).Do(t.Context())
		if err != nil || o.Ops[0].Count-o.Ops[0].Errors["connection"] != 2000 || o.Ops[0].Errors["connection"] > 12 {
			t.Errorf("%+v, %v", o, err)
		}
		c.Connect = func(context.Context, int) (Operate, error) { return nil, odd }
		if _, err := New(c).Do(t.Context()); !errors.Is(err, odd) {
			t.Error(err)
		}
	})
}

// countDueBefore agrees with counting the due operations one by one.
func TestSchedule(t *testing.T) {
	r := workload.Rand(3, 4)
	for range 3000 {
		s := &schedule{rate: math.Exp(r.Float64() * 12)}
		at := time.Duration(r.Int64N(int64(2 * time.Second)))
		if r.IntN(2) == 0 {
			at = min(s.dueTime(r.Int64N(1000)), 10*time.Second) // exactly at a due time
		}
		want := int64(0)
		for s.dueTime(want) < at {
			want++
		}
		if got := s.countDueBefore(at); got != want {
			t.Fatalf("%+v: %d operations before %v, want %d", s, got, at, want)
		}
	}
}

// The nodes complete 15 operations per second and queue the others. No client runs out, and every
// operation succeeds in the end, so only the rate can show the overload.
func TestOpenLoopReportsTheRateOfAnOverloadedStore(t *testing.T) {
	for _, warmUp := range []time.Duration{500 * time.Millisecond, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var received atomic.Int64
			f := newFakeNodes(func(int, request) reply {
				finished := start.Add(time.Duration(received.Add(1)) * time.Second / 15)
				return reply{delay: time.Until(finished)}
			})
			c := f.loadConfig(t, "put", 100, 3*time.Second)
			c.Rate, c.WarmUp, c.Drain = 30, warmUp, c.Timeout

			if all := f.run(t, c).Ops[0]; math.Abs(all.Rate-15) > 0.3 || all.Count != 90 || all.Failed() > 0 {
				t.Errorf("warm-up %v: %d operations at %.1f per second, errors %v", warmUp, all.Count, all.Rate, all.Errors)
			}
		})
	}
}
