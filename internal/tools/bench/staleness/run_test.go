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

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

const (
	ms     = time.Millisecond
	oneWay = 100 * time.Microsecond // between client and node
)

// cluster is some nodes in one map. A write is at once at the node that took it, and after a
// planted delay at the others.
type cluster struct {
	spread   func(*rand.Rand) time.Duration // from the answer to the write until the others have it
	putTakes time.Duration
	status   func(node int, r *http.Request) int // other than 0: the answer
	pages    latencyReport                       // of /cluster/latencies, grown at every look

	mu     sync.Mutex
	rng    *rand.Rand
	values map[string][]version
	all    int // reads with r=all
	wg     sync.WaitGroup
}

type version struct {
	value []byte
	node  int       // that took it
	there time.Time // from when on the others have it
}

func (c *cluster) dial(_ context.Context, _, addr string) (net.Conn, error) {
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
			answer := w.Result()
			answer.ContentLength = int64(w.Body.Len())
			if answer.Write(far) != nil {
				return
			}
		}
	})
	return near, nil
}

func (c *cluster) serve(w http.ResponseWriter, r *http.Request, node int, body []byte) {
	w.Header().Set("X-Cartwheel-Receipt", "n=3")
	if c.status != nil {
		if s := c.status(node, r); s != 0 {
			w.WriteHeader(s)
			return
		}
	}
	key := path.Base(r.URL.Path)
	if r.Method == http.MethodPut && c.putTakes > 0 {
		time.Sleep(c.putTakes)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case key == "latencies":
		p := &c.pages
		p.Taken.Reads += uint64(len(p.Reads))
		p.Taken.Writes += uint64(len(p.Writes))
		p.Taken.LocalReads += uint64(len(p.LocalReads))
		p.Taken.LocalWrites += uint64(len(p.LocalWrites))
		json.NewEncoder(w).Encode(p)
	case r.Method == http.MethodPut:
		c.values[key] = append(c.values[key], version{body, node, time.Now().Add(c.spread(c.rng))})
		w.WriteHeader(http.StatusNoContent)
	default:
		if r.URL.RawQuery == "r=all" {
			c.all++
		}
		for i := len(c.values[key]) - 1; i >= 0; i-- {
			if v := c.values[key][i]; v.node == node || !time.Now().Before(v.there) {
				w.Write(v.value)
				return
			}
		}
		w.WriteHeader(http.StatusNotFound)
	}
}

// measure runs a measurement of three nodes in a bubble, with N=3, R=1 and W=1, and hands what was found to look.
func (c *cluster) measure(t *testing.T, length time.Duration, change func(*run), look func(*result.Staleness, error)) {
	synctest.Test(t, func(t *testing.T) {
		c.rng, c.values = rand.New(rand.NewPCG(1, 1)), map[string][]version{}
		if c.spread == nil {
			c.spread = func(*rand.Rand) time.Duration { return 0 }
		}
		r := newRun(Config{Access: load.Access{Targets: []string{"0", "1", "2"}, Bucket: "b", Timeout: 2 * time.Second, Dial: c.dial}, N: 3, R: 1, W: 1, Members: 3, For: length, Seed: 1})
		change(r)
		look(r.runPhases(t.Context()))
		c.wg.Wait()
	})
}

// samplesOf returns a page with these times, in milliseconds, a hundred of each; of writes ten times as many.
func samplesOf(read, localRead, localWrite float64, write func() float64) (p latencyReport) {
	for range 100 {
		p.Reads, p.LocalReads, p.LocalWrites = append(p.Reads, 1000*read), append(p.LocalReads, 1000*localRead), append(p.LocalWrites, 1000*localWrite)
		for range 10 {
			p.Writes = append(p.Writes, 1000*write())
		}
	}
	return p
}

// Versions reach the other nodes 40 ms after the acknowledgement: earlier reads are stale, later
// ones are fresh, and the model says so too.
//
//test:heavy
func TestFollowsPlantedDelay(t *testing.T) {
	c := &cluster{spread: func(*rand.Rand) time.Duration { return 40 * ms }, putTakes: ms, pages: samplesOf(0.2, 0, 1, func() float64 { return 41.1 })}
	delays := []time.Duration{0, 2 * ms, 10 * ms, 39 * ms, 41 * ms, 90 * ms}
	c.measure(t, time.Second, func(r *run) { r.delays = delays }, func(s *result.Staleness, err error) {
		if err != nil || len(s.Errors) != 0 || s.Samples != 3*1300 || c.all == 0 || len(s.Times) != len(delays) {
			t.Fatalf("%v, %+v, %d reads of all", err, s, c.all)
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

// A random delay: measured and predicted curves are alike, within the noise of both. The spread
// is counted from the acknowledgement in the node, a client's way of 0.2 ms before its reader's.
//
//test:heavy
func TestPredictionNearMeasured(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	c := &cluster{spread: func(rng *rand.Rand) time.Duration { return time.Duration(rng.ExpFloat64() * float64(4*ms)) }, putTakes: ms,
		pages: samplesOf(0.02, 0, 1, func() float64 { return 1.01 + 4*rng.ExpFloat64() })}
	change := func(r *run) { r.delays = []time.Duration{0, ms / 2, ms, 2 * ms, 4 * ms, 8 * ms, 16 * ms} }
	c.measure(t, 3*time.Second, change, func(s *result.Staleness, err error) {
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range s.Times {
			share := float64(f.Fresh) / float64(f.Reads)
			noise := 4 * math.Sqrt(f.Predicted*(1-f.Predicted)/float64(f.Reads))
			// 1,000 samples of the spread give its distribution to 0.03.
			if math.Abs(share-f.Predicted) > noise+0.03 || f.Reads < 150 {
				t.Errorf("after %.0f us: %.3f of %d fresh, predicted %.3f, noise %.3f", f.Delay, share, f.Reads, f.Predicted, noise)
			}
		}
	})
}

// Writes of 10 ms that spread within 25, and 0.2 ms for a client there and back: two or three
// are acknowledged before the first of them is there.
//
//test:heavy
func TestMissedVersions(t *testing.T) {
	c := &cluster{spread: func(*rand.Rand) time.Duration { return 25 * ms }, putTakes: 10 * ms, pages: samplesOf(0.2, 0, 10, func() float64 { return 35.1 })}
	change := func(r *run) { r.Targets, r.N, r.Members = r.Targets[:2], 2, 2 }
	c.measure(t, 2*time.Second, change, func(s *result.Staleness, err error) {
		if err != nil {
			t.Fatal(err)
		}
		for k, want := range []float64{0, 0, 0.57, 1, 1} { // of 10.2 ms, in 4.4 the third is not there yet
			v := s.Versions[k]
			share := float64(v.Fresh) / float64(v.Reads)
			// The first two versions are written before there is an older one.
			if v.Reads < 1000 || math.Abs(share-want) > 0.05 || math.Abs(v.Predicted-want) > 0.05 {
				t.Errorf("at most %d missing: %.3f of %d, predicted %.3f, want %.3f", k, share, v.Reads, v.Predicted, want)
			}
		}
	})
}

// Overlapping quorums need no samples. Other levels without samples have no prediction.
//
//test:heavy
func TestWithoutSamples(t *testing.T) {
	for want, r := range map[float64]int{1: 3, noPrediction: 1} {
		c := &cluster{status: func(_ int, r *http.Request) int {
			return map[bool]int{true: http.StatusNotFound}[strings.HasSuffix(r.URL.Path, "latencies")]
		}}
		c.measure(t, 500*ms, func(run *run) { run.R = r }, func(s *result.Staleness, err error) {
			if err != nil || s.Times[0].Predicted != want || s.Versions[0].Predicted != want || s.Samples != 0 {
				t.Errorf("R=%d: %+v, %v, want %v", r, s, err, want)
			}
			allFresh(t, s)
		})
	}
}

// allFresh fails unless all reads are fresh and miss nothing.
func allFresh(t *testing.T, s *result.Staleness) {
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

// Errors are neither fresh nor stale, and keep nobody from going on. A write that failed is no version that a reader
// could miss.
func TestErrors(t *testing.T) {
	c := &cluster{}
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
		allFresh(t, s)
	})
	asked := 0
	c.status = func(int, *http.Request) int {
		c.mu.Lock()
		defer c.mu.Unlock()
		asked++
		return http.StatusInternalServerError
	}
	c.measure(t, 500*ms, same, func(s *result.Staleness, err error) {
		// Clients that wait after an error make at most 50 requests each per second.
		if err == nil || !strings.Contains(err.Error(), "500") || asked > (baseProbers+1)*30 {
			t.Errorf("%+v, %v after %d requests", s, err, asked)
		}
	})
}

// The end of the context is the end of the run, also while a node does not answer.
func TestEndsWithContext(t *testing.T) {
	c := &cluster{putTakes: time.Minute}
	synctest.Test(t, func(t *testing.T) {
		c.rng, c.values = rand.New(rand.NewPCG(1, 1)), map[string][]version{}
		c.spread = func(*rand.Rand) time.Duration { return 0 }
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		began := time.Now()
		_, err := Run(ctx, Config{Access: load.Access{Targets: []string{"0", "1"}, Bucket: "b", Timeout: time.Hour, Dial: c.dial}, N: 2, R: 1, W: 1, Members: 2, For: time.Hour})
		if took := time.Since(began); err == nil || took > 101*ms {
			t.Errorf("%v after %v", err, took)
		}
		c.wg.Wait()
	})
}
