package availability

import (
	"bufio"
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// hang is a pseudo status that makes a node send no response until the client closes the
// connection.
const hang = -1

// fakeCluster simulates three nodes a, b and c in memory. A write reaches all nodes on the same
// side of a network partition.
type fakeCluster struct {
	isolated string                                 // the node that is partitioned away, if any
	status   func(node string, r *http.Request) int // a non-zero result replaces the normal response
	latency  time.Duration

	mu      sync.Mutex
	values  map[string]string // by node and key
	queries map[string]bool
	wg      sync.WaitGroup
}

var nodes = []string{"a", "b", "c"}

func (c *fakeCluster) dial(_ context.Context, _, node string) (net.Conn, error) {
	near, far := net.Pipe()
	c.wg.Go(func() {
		defer far.Close()
		for in := bufio.NewReader(far); ; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			w := httptest.NewRecorder()
			if !c.serve(w, r, node) {
				_, _ = in.ReadByte() // returns when the client has closed the connection
				return
			}
			response := w.Result()
			response.ContentLength = int64(w.Body.Len())
			if response.Write(far) != nil {
				return
			}
		}
	})
	return near, nil
}

func (c *fakeCluster) serve(w http.ResponseWriter, r *http.Request, node string) (responds bool) {
	body, _ := io.ReadAll(r.Body)
	time.Sleep(c.latency)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queries[r.Method+" "+r.URL.RawQuery] = true
	w.Header().Set("X-Cartwheel-Receipt", "n=3")
	if c.status != nil {
		if status := c.status(node, r); status != 0 {
			w.WriteHeader(max(status, http.StatusOK))
			return status != hang
		}
	}
	key := path.Base(r.URL.Path)
	if r.Method == http.MethodGet {
		_, _ = io.WriteString(w, c.values[node+key])
		return true
	}
	for _, other := range nodes {
		if (other == c.isolated) == (node == c.isolated) {
			c.values[other+key] = string(body)
		}
	}
	w.WriteHeader(http.StatusNoContent)
	return true
}

func (c *fakeCluster) access() load.Access {
	return load.Access{Targets: nodes, Bucket: "b", GetQuery: "r=2", PutQuery: "w=2", Timeout: 10 * time.Second, Dial: c.dial}
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{values: map[string]string{}, queries: map[string]bool{}}
}

// length is that of a fault with 600 probes.
const length = 4250 * time.Millisecond

func attemptsOf600(succeeded int64, errs map[string]int64) result.Attempts {
	return result.Attempts{Sent: 600, Succeeded: succeeded, Errors: errs}
}

func attemptsEqual(a, b result.Attempts) bool {
	return a.Sent == b.Sent && a.Succeeded == b.Succeeded && maps.Equal(a.Errors, b.Errors)
}

func TestProbeCountsServedAndStaleRequests(t *testing.T) {
	on := func(node, method string, status int) func(string, *http.Request) int {
		return func(n string, r *http.Request) int {
			if n == node && (method == "" || r.Method == method) {
				return status
			}
			return 0
		}
	}
	allServed := attemptsOf600(600, nil)
	for name, tc := range map[string]struct {
		isolated       string
		status         func(string, *http.Request) int
		reads, writes  result.Attempts
		stale, checked int64
	}{
		"healthy": {reads: allServed, writes: allServed, checked: 600},
		// Four of the six pairs of nodes cross the partition.
		"both sides serve": {isolated: "c", reads: allServed, writes: allServed, stale: 400, checked: 600},
		// A read after a failed write does not count as stale, although it returns the old value.
		"the minority refuses": {isolated: "c", status: on("c", "", http.StatusServiceUnavailable),
			reads: attemptsOf600(400, map[string]int64{"503": 200}), writes: attemptsOf600(400, map[string]int64{"503": 200}), checked: 200},
		// A hung node still receives its full share of requests, which do not fail over to another
		// node.
		"the minority hangs": {isolated: "c", status: on("c", "", hang),
			reads: attemptsOf600(400, map[string]int64{"timeout": 200}), writes: attemptsOf600(400, map[string]int64{"timeout": 200}), checked: 200},
		"a missing key is not served, and is stale after a write": {status: on("c", http.MethodGet, http.StatusNotFound),
			reads: attemptsOf600(400, map[string]int64{"404": 200}), writes: allServed, stale: 200, checked: 600},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p := newFakeCluster(), New(Config{Prefix: "k", Length: length})
				defer c.wg.Wait()
				if err := p.Prepare(t.Context(), c.access()); err != nil || len(c.values) != 3*2*600 {
					t.Fatalf("%d replicas were written: %v", len(c.values), err)
				}
				c.isolated, c.status = tc.isolated, tc.status
				start := time.Now()
				got := p.Run(t.Context(), c.access())
				if took := time.Since(start); took > length {
					t.Errorf("the probes took %v, longer than the fault", took)
				}
				if !attemptsEqual(got.Reads, tc.reads) || !attemptsEqual(got.Writes, tc.writes) || got.StaleReads != result.NewStaleReads(tc.stale, tc.checked) || got.Deadline != 1_000_000 {
					t.Errorf("got %+v", got)
				}

				c.wg.Wait() // A node that hangs sends no response that would order its writes before this read.
				if want := map[string]bool{"PUT w=all": true, "PUT w=2": true, "GET r=2": true}; !maps.Equal(c.queries, want) {
					t.Errorf("the requests were %v", c.queries)
				}
			})
		})
	}
}

func TestPrepareReportsAFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster()
		defer c.wg.Wait()
		c.status = func(string, *http.Request) int { return http.StatusInsufficientStorage }
		if err := New(Config{Prefix: "k", Length: time.Second}).Prepare(t.Context(), c.access()); err == nil || !strings.Contains(err.Error(), "507") {
			t.Errorf("got %v", err)
		}
	})
}

func TestRunStopsOnCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster()
		defer c.wg.Wait()
		c.status = func(string, *http.Request) int { return hang }
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		start := time.Now()
		New(Config{Prefix: "k", Length: time.Hour}).Run(ctx, c.access())
		if took := time.Since(start); took != 10*time.Second {
			t.Errorf("the run took %v", took)
		}
	})
}

func TestLocalDescriptorExhaustionCountsAsUnsent(t *testing.T) {
	got := countOutcomes([]outcome{{readErr: &net.OpError{Op: "dial", Err: os.NewSyscallError("socket", syscall.EMFILE)}}}, false)
	if got.Reads.Sent != 0 || got.Reads.Unsent != 1 || got.Writes.Succeeded != 1 {
		t.Errorf("the counts are %+v", got)
	}
}

func TestScheduleFitsIntoTheFault(t *testing.T) {
	for length := 10 * time.Millisecond; length <= 24*time.Hour; length = length * 3 / 2 {
		s := scheduleFor(length, 0)
		if end := time.Duration(s.probes)*s.interval + 2*s.deadline; end > length || end < length*9/10 ||
			s.probes < 1 || s.probes > maxProbes || s.interval < minInterval || s.deadline > maxDeadline {
			t.Fatalf("a fault of %v has the schedule %+v", length, s)
		}
	}
}

func TestProbeCountsStaleReadsByZone(t *testing.T) {
	for isolated, want := range map[string]int64{"c": 0, "b": 200} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCluster()
			defer c.wg.Wait()
			c.isolated = isolated
			access := c.access()
			access.Zones = map[string]string{"a": "east", "b": "east", "c": "west"}
			got := New(Config{Prefix: "k", Length: length}).Run(t.Context(), access).StaleReads
			if *got.SameZone != result.NewStaleReads(want, 200) || *got.OtherZone != result.NewStaleReads(got.Stale-want, 400) {
				t.Errorf("%s is isolated: same zone %+v, other zone %+v", isolated, got.SameZone, got.OtherZone)
			}
		})
	}
}

func TestShortestFaultHasEnoughProbesWithinTheRate(t *testing.T) {
	for rate := 1.0; rate < 2000; rate++ {
		s := scheduleFor(ShortestFault(rate), rate)
		if s.probes < result.MinOperations || operationsPerProbe/s.interval.Seconds() > rate*1.001 {
			t.Fatalf("the rate %v has the schedule %+v", rate, s)
		}
	}
}

// A new connection and a request each take 60% of the deadline, as they can with TLS on a busy machine.
func TestConnectingDoesNotCountTowardTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = maxDeadline * 6 / 10
		c, p := newFakeCluster(), New(Config{Prefix: "k", Length: length, Rate: 30})
		defer c.wg.Wait()
		c.latency = delay
		access := c.access()
		access.Dial = func(ctx context.Context, network, node string) (net.Conn, error) {
			time.Sleep(delay)
			return c.dial(ctx, network, node)
		}

		got := p.Run(t.Context(), access)
		for _, a := range []result.Attempts{got.Reads, got.Writes, got.ReadBacks} {
			if a.Succeeded != int64(p.schedule.probes) {
				t.Errorf("got %+v for %d probes", a, p.schedule.probes)
			}
		}
	})
}
