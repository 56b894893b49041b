package api

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// mutatedRequest returns a valid request with a few random mutations: bytes are replaced,
// duplicated, deleted or inserted, or the request is truncated.
func mutatedRequest(rng *rand.Rand) string {
	valid := [...]string{
		rawRequest("PUT", "/buckets/bad/keys/k?w=2&returnbody=true", "Content-Type: text/plain\r\nX-Riak-Meta-A: b\r\nIf-None-Match: \"x\"\r\n", "value"),
		rawRequest("PUT", "/buckets/bad/props", "Content-Type: application/json\r\n", `{"props":{"r":"quorum","allow_mult":true}}`),
		rawRequest("POST", "/buckets/bad/batch", "Content-Type: application/x-ndjson\r\n", `{"op":"put","key":"k","value":"v","meta":{"a":"b"}}`+"\n"+`{"op":"get","key":"k"}`+"\n"),
		rawRequest("GET", "/buckets/bad/keys?keys=stream&limit=9&continuation=AQ", "Accept-Encoding: gzip\r\n", ""),
		rawRequest("GET", "/buckets/bad/keys/k?vtag=x&resolve=union", "Accept: multipart/mixed;q=0.5, */*\r\n", ""),
		rawRequest("DELETE", "/riak/bad/k", "X-Riak-Vclock: AaLuVqnJ09TDAdkIbN6XRgmtAQFw4jLm\r\nIdempotency-Key: x\r\n", ""),
		"PUT /buckets/bad/keys/c HTTP/1.1\r\nHost: n\r\nContent-Type: a/b\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
	}
	b := []byte(valid[rng.IntN(len(valid))])
	for range 1 + rng.IntN(6) {
		at := rng.IntN(len(b))
		end := min(len(b), at+1+rng.IntN(40))
		switch rng.IntN(6) {
		case 0, 1:
			b[at] = byte(rng.Uint32())
		case 2:
			b = slices.Insert(b, at, b[at:end]...)
		case 3:
			if b = slices.Delete(b, at, end); len(b) == 0 {
				b = []byte{'\n'}
			}
		case 4:
			b = b[:at+1]
		case 5:
			b = slices.Insert(b, at, []byte(strings.Repeat(string(rune(rng.IntN(256))), rng.IntN(100<<10)))...)
		}
	}
	return string(b)
}

// sendMutatedRequest sends one mutated request, waits up to maxWait for the response, and
// disconnects. It returns the status code, or 0 if there was no response.
func sendMutatedRequest(addr string, rng *rand.Rand, maxWait time.Duration) (int, error) {
	conn, err := net.DialTimeout("tcp", addr, e2e.ShortTimeout)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	raw := mutatedRequest(rng)
	if err := conn.SetDeadline(time.Now().Add(time.Duration(rng.Int64N(int64(maxWait))))); err != nil {
		return 0, err
	}
	_, _ = io.WriteString(conn, raw)
	resp, _ := io.ReadAll(conn) // A timeout or a reset also ends the response.
	if len(resp) == 0 {
		return 0, nil
	}
	version, rest, _ := strings.Cut(string(resp), " ")
	status, err := strconv.Atoi(rest[:min(3, len(rest))])
	if err != nil || !strings.HasPrefix(version, "HTTP/1.") {
		return 0, fmt.Errorf("the response to %.200q is not HTTP: %.200q", raw, resp)
	}
	return status, nil
}

// The test sends up to 300 mutated requests per second to one node of three. Valid requests must
// keep succeeding, the node must not panic, and it must not leak goroutines, connections or files.
func TestMutatedRequestsDoNotAffectOtherClients(t *testing.T) {
	t.Parallel()
	length := 3 * time.Second
	if longtest.Enabled() {
		length = 10 * time.Second
	}
	n := lab.StartCluster(t, 3)[0]
	// medianLatency alternates writes and reads for the given time, and returns the median latency
	// of a pair. Every request must succeed.
	medianLatency := func(d time.Duration) time.Duration {
		var latencies []time.Duration
		for i, end := 0, time.Now().Add(d); time.Now().Before(end); i++ {
			start, path := time.Now(), fmt.Sprintf("/buckets/good/keys/%d", i%50)
			n.MustPut(t, path+"?w=2&pw=0")
			if status := getStatus(t, n, path); status != http.StatusOK && status != http.StatusMultipleChoices {
				t.Fatalf("GET %s: %d", path, status)
			}
			latencies = append(latencies, time.Since(start))
		}
		slices.Sort(latencies)
		return latencies[len(latencies)/2]
	}
	setLastWriteWins(t, n, "good")
	baseline := medianLatency(time.Second)
	lab.HTTP.CloseIdleConnections()
	const goroutines, files = "go_goroutines", "process_open_fds"
	before := n.Metric(t, goroutines)
	var wg sync.WaitGroup
	defer wg.Wait() // The workers must also exit before the test does if a valid request fails.
	var mu sync.Mutex
	counts := map[int]int{} // guarded by mu
	// On a busy machine, most mutated requests are abandoned before the response arrives. The workers
	// then continue, and wait longer, until the node has both rejected and accepted a request.
	sawBothOutcomes := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return counts[400] > 0 && counts[200]+counts[204] > 0
	}
	start := time.Now()
	for worker := range 30 {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(uint64(worker), 0))
			tick := time.NewTicker(100 * time.Millisecond)
			defer tick.Stop()
			for ; time.Since(start) < length || !sawBothOutcomes() && !t.Failed() && time.Since(start) < e2e.ShortTimeout; <-tick.C {
				status, err := sendMutatedRequest(n.HTTP, rng, max(time.Second, time.Since(start)-length))
				if err != nil {
					t.Error(err)
				}
				mu.Lock()
				counts[status]++
				mu.Unlock()
			}
		})
	}
	underGarbage := medianLatency(length)
	wg.Wait()
	t.Attr("valid_requests_during_garbage", fmt.Sprintf("median %v, before %v", underGarbage, baseline))
	if counts[500] > 0 || !sawBothOutcomes() {
		t.Errorf("responses by status: %v", counts)
	}
	if err := n.Stderr.CheckContains("panic"); err == nil {
		t.Error("the node panicked")
	}
	lab.HTTP.CloseIdleConnections()
	e2e.Eventually(t, e2e.ShortTimeout, "the node has released its goroutines and connections", func() error {
		// The margin allows for goroutines that come and go, such as anti-entropy sessions and
		// readers that wait for the store.
		if now := n.Metric(t, goroutines); now > before+25 {
			return fmt.Errorf("%.0f goroutines, %.0f before", now, before)
		}
		if open := n.Metric(t, "cartwheel_client_connections"); open > 20 {
			return fmt.Errorf("%.0f client connections", open)
		}
		return nil
	})
	t.Attr("goroutines", fmt.Sprintf("%.0f, before %.0f", n.Metric(t, goroutines), before))
	if runtime.GOOS == "linux" {
		if now := n.Metric(t, files); now > 300 {
			t.Errorf("%.0f files are open", now)
		}
	}
}

// setLastWriteWins makes a bucket keep only one value per key.
func setLastWriteWins(t *testing.T, n *e2e.Node, bucket string) {
	t.Helper()
	status, body := sendRaw(t, n, rawRequest("PUT", "/buckets/"+bucket+"/props", "Content-Type: application/json\r\n", `{"props":{"last_write_wins":true}}`))
	if status != http.StatusNoContent {
		t.Fatalf("properties of %s: %d %s", bucket, status, body)
	}
}
