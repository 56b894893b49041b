package staleness

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

const (
	ms     = time.Millisecond
	oneWay = 100 * time.Microsecond // latency between client and node
)

// fakeCluster simulates nodes that share one map. A write is visible immediately on the node that
// received it, and after a configurable delay on the other nodes.
type fakeCluster struct {
	replicationDelay func(*rand.Rand) time.Duration // from the acknowledgement until other nodes have the write
	putLatency       time.Duration
	status           func(node int, r *http.Request) int // a non-zero result replaces the normal response
	latencies        latencyReport                       // served at /cluster/latencies; each request increases its totals

	mu         sync.Mutex
	rng        *rand.Rand
	values     map[string][]version
	readsOfAll int // number of reads with r=all
	wg         sync.WaitGroup
}

type version struct {
	value     []byte
	node      int       // the node that received the write
	visibleAt time.Time // when the other nodes have the write
}

func (c *fakeCluster) dial(_ context.Context, _, addr string) (net.Conn, error) {
	near, far := net.Pipe()
	node, _ := strconv.Atoi(strings.TrimSuffix(addr, ":80"))
	c.wg.Go(func() {
		defer far.Close()
		for in := bufio.NewReader(far); ; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			body, _ := io.ReadAll(r.Body)
			time.Sleep(oneWay)
			w := httptest.NewRecorder()
			c.serve(w, r, node, body)
			time.Sleep(oneWay)
			response := w.Result()
			response.ContentLength = int64(w.Body.Len())
			if response.Write(far) != nil {
				return
			}
		}
	})
	return near, nil
}

func (c *fakeCluster) serve(w http.ResponseWriter, r *http.Request, node int, body []byte) {
	w.Header().Set("X-Cartwheel-Receipt", "n=3")
	if c.status != nil {
		if s := c.status(node, r); s != 0 {
			w.WriteHeader(s)
			return
		}
	}
	key := path.Base(r.URL.Path)
	if r.Method == http.MethodPut && c.putLatency > 0 {
		time.Sleep(c.putLatency)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case key == "latencies":
		p := &c.latencies
		p.Taken.Reads += uint64(len(p.Reads))
		p.Taken.Writes += uint64(len(p.Writes))
		p.Taken.LocalReads += uint64(len(p.LocalReads))
		p.Taken.LocalWrites += uint64(len(p.LocalWrites))
		json.NewEncoder(w).Encode(p)
	case r.Method == http.MethodPut:
		c.values[key] = append(c.values[key], version{body, node, time.Now().Add(c.replicationDelay(c.rng))})
		w.WriteHeader(http.StatusNoContent)
	default:
		if r.URL.RawQuery == "r=all" {
			c.readsOfAll++
		}
		for i := len(c.values[key]) - 1; i >= 0; i-- {
			if v := c.values[key][i]; v.node == node || !time.Now().Before(v.visibleAt) {
				w.Write(v.value)
				return
			}
		}
		w.WriteHeader(http.StatusNotFound)
	}
}

// measure runs a measurement of three nodes with N=3, R=1 and W=1 in a synctest bubble. It calls
// change before the measurement, and passes the result to check.
func (c *fakeCluster) measure(t *testing.T, length time.Duration, change func(*run), check func(*result.Staleness, error)) {
	synctest.Test(t, func(t *testing.T) {
		c.rng, c.values = rand.New(rand.NewPCG(1, 1)), map[string][]version{}
		if c.replicationDelay == nil {
			c.replicationDelay = func(*rand.Rand) time.Duration { return 0 }
		}
		r := newRun(Config{Access: load.Access{Targets: []string{"0", "1", "2"}, Bucket: "b", Timeout: 2 * time.Second, Dial: c.dial}, N: 3, R: 1, W: 1, Members: 3, For: length, Seed: 1})
		change(r)
		measured, err := r.runPhases(t.Context())
		defer c.wg.Wait()

		// The nodes may still serve requests that the end of a phase has canceled.
		c.mu.Lock()
		defer c.mu.Unlock()
		check(measured, err)
	})
}

// samplesOf returns a latency report with the given times in milliseconds. The report has 1,000
// remote writes, and 100 samples of each other kind.
func samplesOf(read, localRead, localWrite float64, write func() float64) (p latencyReport) {
	for range 100 {
		p.Reads, p.LocalReads, p.LocalWrites = append(p.Reads, 1000*read), append(p.LocalReads, 1000*localRead), append(p.LocalWrites, 1000*localWrite)
		for range 10 {
			p.Writes = append(p.Writes, 1000*write())
		}
	}
	return p
}

// Versions reach the other nodes 40 ms after the acknowledgement. Earlier reads are stale and later
// reads are fresh, both in the measurement and in the prediction.
func TestDetectsFixedReplicationDelay(t *testing.T) {
	longtest.Heavy(t)
	c := &fakeCluster{replicationDelay: func(*rand.Rand) time.Duration { return 40 * ms }, putLatency: ms, latencies: samplesOf(0.2, 0, 1, func() float64 { return 41.1 })}
	delays := []time.Duration{0, 2 * ms, 10 * ms, 39 * ms, 41 * ms, 90 * ms}
	c.measure(t, time.Second, func(r *run) { r.delays = delays }, func(s *result.Staleness, err error) {
		if err != nil || len(s.Errors) != 0 || s.Samples != 3*1300 || c.readsOfAll == 0 || len(s.Times) != len(delays) {
			t.Fatalf("%v, %+v, %d reads of all", err, s, c.readsOfAll)
		}
		for i, f := range s.Times {
			want := 0.0
			if delays[i] > 40*ms {
				want = 1
			}
			if share := float64(f.Fresh) / float64(f.Reads); share != want || f.Predicted != want || f.Reads < 20 || f.Delay != float64(delays[i].Microseconds()) {
				t.Errorf("after %v: %+v, want %v", delays[i], f, want)
			}
		}
	})
}

// With a random replication delay, the measured and predicted curves agree within their noise. The
// replication delay counts from the acknowledgement at the node, so a read arrives one client round
// trip (0.2 ms) later than its nominal delay.
func TestPredictionNearMeasured(t *testing.T) {
	longtest.LeaveToCheck(t, "TestDetectsFixedReplicationDelay checks the prediction with far fewer probes")
	longtest.Heavy(t)
	rng := rand.New(rand.NewPCG(2, 2))
	c := &fakeCluster{replicationDelay: func(rng *rand.Rand) time.Duration { return time.Duration(rng.ExpFloat64() * float64(4*ms)) }, putLatency: ms,
		latencies: samplesOf(0.02, 0, 1, func() float64 { return 1.01 + 4*rng.ExpFloat64() })}
	change := func(r *run) { r.delays = []time.Duration{0, ms / 2, ms, 2 * ms, 4 * ms, 8 * ms, 16 * ms} }
	c.measure(t, 3*time.Second, change, func(s *result.Staleness, err error) {
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range s.Times {
			share := float64(f.Fresh) / float64(f.Reads)
			noise := 4 * math.Sqrt(f.Predicted*(1-f.Predicted)/float64(f.Reads))
			// 1,000 samples determine the distribution of the replication delay to within 0.03.
			if math.Abs(share-f.Predicted) > noise+0.03 || f.Reads < 150 {
				t.Errorf("after %.0f us: %.3f of %d fresh, predicted %.3f, noise %.3f", f.Delay, share, f.Reads, f.Predicted, noise)
			}
		}
	})
}

// A write takes 10 ms plus a client round trip of 0.2 ms, and reaches the other node 25 ms after
// its acknowledgement. A read therefore misses two or three versions.
func TestMissedVersions(t *testing.T) {
	longtest.Heavy(t)
	c := &fakeCluster{replicationDelay: func(*rand.Rand) time.Duration { return 25 * ms }, putLatency: 10 * ms, latencies: samplesOf(0.2, 0, 10, func() float64 { return 35.1 })}
	change := func(r *run) { r.Targets, r.N, r.Members = r.Targets[:2], 2, 2 }
	c.measure(t, 2*time.Second, change, func(s *result.Staleness, err error) {
		if err != nil {
			t.Fatal(err)
		}
		// A third version is missing for 4.4 ms out of every 10.2 ms.
		for k, want := range []float64{0, 0, 0.57, 1, 1} {
			v := s.Versions[k]
			share := float64(v.Fresh) / float64(v.Reads)
			// The tolerance covers the start of the phase, when there are too few versions to miss.
			if v.Reads < 1000 || math.Abs(share-want) > 0.05 || math.Abs(v.Predicted-want) > 0.05 {
				t.Errorf("at most %d missing: %.3f of %d, predicted %.3f, want %.3f", k, share, v.Reads, v.Predicted, want)
			}
		}
	})
}

// With overlapping quorums, the prediction is 1 even without samples. With other quorums, there is
// no prediction without samples.
func TestWithoutSamples(t *testing.T) {
	longtest.Heavy(t)
	for want, r := range map[float64]int{1: 3, noPrediction: 1} {
		c := &fakeCluster{status: func(_ int, r *http.Request) int {
			return map[bool]int{true: http.StatusNotFound}[strings.HasSuffix(r.URL.Path, "latencies")]
		}}
		c.measure(t, longtest.Sample(100*ms, 500*ms), func(run *run) { run.R = r }, func(s *result.Staleness, err error) {
			if err != nil || s.Times[0].Predicted != want || s.Versions[0].Predicted != want || s.Samples != 0 {
				t.Errorf("R=%d: %+v, %v, want %v", r, s, err, want)
			}
			checkAllFresh(t, s)
		})
	}
}

// checkAllFresh fails the test unless all reads were fresh and missed no version.
func checkAllFresh(t *testing.T, s *result.Staleness) {
	t.Helper()
	for _, f := range s.Times {
		if f.Fresh != f.Reads {
			t.Errorf("after %.0f us: %d of %d fresh", f.Delay, f.Fresh, f.Reads)
		}
	}
	if v := s.Versions[0]; v.Fresh != v.Reads || v.Reads == 0 {
		t.Errorf("%d of %d miss nothing", v.Fresh, v.Reads)
	}
}

// A failed request counts as neither fresh nor stale, and does not stop its prober. A failed write
// does not count as a version that a reader missed.
func TestFailedRequestsAreCountedSeparately(t *testing.T) {
	c := &fakeCluster{}
	c.status = func(node int, r *http.Request) int {
		c.mu.Lock()
		defer c.mu.Unlock()
		if node == 1 && r.Method == http.MethodGet || r.Method == http.MethodPut && c.rng.IntN(4) == 0 {
			return http.StatusServiceUnavailable
		}
		return 0
	}
	same := func(*run) {}
	c.measure(t, 500*ms, same, func(s *result.Staleness, err error) {
		if err != nil || s.Errors["503"] == 0 || len(s.Errors) != 1 {
			t.Errorf("errors %v, %v", s.Errors, err)
		}
		checkAllFresh(t, s)
	})
	requests := 0
	c.status = func(int, *http.Request) int {
		c.mu.Lock()
		defer c.mu.Unlock()
		requests++
		return http.StatusInternalServerError
	}
	c.measure(t, 500*ms, same, func(s *result.Staleness, err error) {
		// Each client pauses after an error, so it sends at most 50 requests per second.
		if err == nil || !strings.Contains(err.Error(), "500") || requests > (baseProbers+1)*30 {
			t.Errorf("%+v, %v after %d requests", s, err, requests)
		}
	})
}

// Cancellation stops the run, even while a node is unresponsive.
func TestRunStopsOnCancellation(t *testing.T) {
	c := &fakeCluster{putLatency: time.Minute}
	synctest.Test(t, func(t *testing.T) {
		c.rng, c.values = rand.New(rand.NewPCG(1, 1)), map[string][]version{}
		c.replicationDelay = func(*rand.Rand) time.Duration { return 0 }
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		start := time.Now()
		_, err := Run(ctx, Config{Access: load.Access{Targets: []string{"0", "1"}, Bucket: "b", Timeout: time.Hour, Dial: c.dial}, N: 2, R: 1, W: 1, Members: 2, For: time.Hour})
		if took := time.Since(start); err == nil || took > 101*ms {
			t.Errorf("%v after %v", err, took)
		}
		c.wg.Wait()
	})
}

// One node finds no keys. Its stale reads count for the same zone only if its zone has a second node.
func TestCountsStaleReadsByZone(t *testing.T) {
	for emptyNode, staleInZone := range map[int]bool{1: true, 2: false} {
		c := &fakeCluster{putLatency: ms, latencies: samplesOf(0.2, 0, 1, func() float64 { return 2 })}
		c.status = func(node int, r *http.Request) int {
			if node == emptyNode && r.Method == http.MethodGet {
				return http.StatusNotFound
			}
			return 0
		}
		c.measure(t, 50*ms, func(r *run) {
			r.Zones = map[string]string{"0": "east", "1": "east", "2": "west"}
			r.Zoned, r.delays = true, []time.Duration{0}
		}, func(s *result.Staleness, err error) {
			if err != nil {
				t.Errorf("node %d: %v", emptyNode, err)
				return
			}
			got := ImmediateStaleReads(s, true)
			inBothPhases := s.SameZoneStale > got.SameZone.Stale
			if got.Stale == 0 || got.SameZone.Reads == 0 || (got.SameZone.Stale > 0) != staleInZone || inBothPhases != staleInZone {
				t.Errorf("node %d: same zone %+v and %d in both phases, other zone %+v", emptyNode, got.SameZone, s.SameZoneStale, got.OtherZone)
			}
			if s.Times[0].Predicted != noPrediction {
				t.Errorf("zone quorums have the prediction %v", s.Times[0].Predicted)
			}
		})
	}
}

func TestSamplingContinuesUntilThereAreEnoughReads(t *testing.T) {
	for _, tc := range []struct {
		putLatency, longest time.Duration
		enough              bool
	}{{10 * ms, 520 * ms, true}, {50 * ms, 1200 * ms, true}, {250 * ms, 1410 * ms, false}} {
		c := &fakeCluster{putLatency: tc.putLatency}
		var start time.Time
		c.measure(t, 500*ms, func(*run) { start = time.Now() }, func(s *result.Staleness, err error) {
			if err != nil {
				t.Errorf("writes of %v: %v", tc.putLatency, err)
			} else if got, took := ImmediateStaleReads(s, false), time.Since(start); got.Enough != tc.enough || took < 500*ms || took > tc.longest {
				t.Errorf("writes of %v: %d reads in %v", tc.putLatency, got.Reads, took)
			}
		})
	}
}

// On a busy machine, a phase may end before any probe has finished. That must not abort the benchmark.
func TestLateProbesAreNoFailure(t *testing.T) {
	c := &fakeCluster{putLatency: time.Second}
	c.measure(t, 100*ms, func(*run) {}, func(s *result.Staleness, err error) {
		if err != nil || s.Times == nil || ImmediateStaleReads(s, false).Reads != 0 {
			t.Errorf("got %+v, %v, want a result without samples", s, err)
		}
	})
}

// Only the writes through one of three nodes are read stale. That node is slow, and keeps its share.
func TestSlowNodeSuppliesItsShareOfSamples(t *testing.T) {
	c := &fakeCluster{status: func(node int, r *http.Request) int {
		time.Sleep(20 * ms)
		if node != 2 || r.Method != http.MethodPut {
			return 0
		}
		time.Sleep(400 * ms)
		return http.StatusNoContent
	}}
	c.measure(t, 2*time.Second, func(*run) {}, func(s *result.Staleness, err error) {
		if err != nil {
			t.Error(err)
			return
		}
		if got := ImmediateStaleReads(s, false); !got.Enough || math.Abs(float64(got.Stale)-float64(got.Reads)/3) > 1 {
			t.Errorf("%d of %d reads were stale, want a third", got.Stale, got.Reads)
		}
	})
}
