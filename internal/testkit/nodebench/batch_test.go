//go:build unix

package nodebench

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// BenchmarkBatch compares single PUTs with batches of 100, for the same number of clients. It
// stores values of 100 bytes in three nodes in one process, with N=3, fsync and real sockets. One
// operation is one value. x-of-single is the throughput of batches relative to single PUTs in the
// same run. The CPU time includes the clients, which run in the same process.
func BenchmarkBatch(b *testing.B) {
	_, addrs := startBenchCluster(b)
	for _, clients := range []int{1, 16} {
		var single float64
		for _, lines := range []int{0, 100} {
			b.Run(fmt.Sprintf("clients=%d/lines=%d", clients, lines), func(b *testing.B) {
				b.ReportAllocs()
				before, start := cpuTime(b), time.Now()
				putConcurrently(b, addrs, clients, max(lines, 1), lines > 0)
				rate := float64(b.N) / time.Since(start).Seconds()
				b.ReportMetric(rate, "puts/s")
				b.ReportMetric(microseconds(cpuTime(b)-before)/float64(b.N), "cpu-us/put")
				if lines == 0 {
					single = rate
				} else if single > 0 {
					b.ReportMetric(rate/single, "x-of-single")
				}
			})
		}
	}
}

// putConcurrently stores b.N values from concurrent clients, with perRequest values in each
// request.
func putConcurrently(b *testing.B, addrs []string, clients, perRequest int, batch bool) {
	transport := &http.Transport{MaxIdleConnsPerHost: clients}
	defer transport.CloseIdleConnections()
	web := http.Client{Transport: transport}
	value := strings.Repeat("v", 100)
	var next atomic.Int64
	errs := make(chan error, clients)
	for c := range clients {
		go func() {
			for {
				first := int(next.Add(int64(perRequest))) - perRequest
				if first >= b.N {
					errs <- nil
					return
				}
				method, url, kind, body := "PUT", fmt.Sprintf("http://%s/buckets/bench/keys/k%d", addrs[c%len(addrs)], first), "text/plain", []byte(value)
				if batch {
					method, url, kind = "POST", "http://"+addrs[c%len(addrs)]+"/buckets/bench/batch", "application/x-ndjson"
					body = batchOf(first, min(perRequest, b.N-first), value)
				}
				if err := sendWrite(&web, method, url, kind, body); err != nil {
					errs <- err
					return
				}
			}
		}()
	}
	for range clients {
		if err := <-errs; err != nil {
			b.Error(err)
		}
	}
}

func batchOf(first, n int, value string) []byte {
	var lines bytes.Buffer
	for i := range n {
		fmt.Fprintf(&lines, `{"op":"put","key":"k%d","value":"%s"}`+"\n", first+i, value)
	}
	return lines.Bytes()
}

// sendWrite sends a PUT or a batch, and checks the status of the response and of each line in it.
func sendWrite(web *http.Client, method, url, contentType string, body []byte) error {
	req, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", contentType)
	resp, err := web.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	result, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode > 299 || bytes.Count(result, []byte(`"status":204`)) != bytes.Count(result, []byte("\n")) {
		return fmt.Errorf("%s: %v %s", resp.Status, err, result)
	}
	return nil
}
