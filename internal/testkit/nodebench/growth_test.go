//go:build unix

package nodebench

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/nodeparts"
	"cartwheel/node"
)

// The benchmarks in this file show that the cost of a request does not grow with things that the
// request does not use. Their CPU times include the client and the node's background work.

// openResponse sends a request that must succeed. The headers are alternating names and values.
func openResponse(b *testing.B, method, url, body string, headers ...string) io.ReadCloser {
	req, err := http.NewRequestWithContext(b.Context(), method, url, strings.NewReader(body))
	if err != nil {
		b.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		b.Fatal(err)
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		resp.Body.Close()
		failOrSkip(b, fmt.Errorf("%s %s: %s", method, url, resp.Status), resp.StatusCode == http.StatusServiceUnavailable)
	}
	return resp.Body
}

// readResponse is like openResponse, but returns the whole body.
func readResponse(b *testing.B, method, url, body string, headers ...string) string {
	stream := openResponse(b, method, url, body, headers...)
	defer stream.Close()
	text, err := io.ReadAll(stream)
	if err != nil {
		b.Fatal(err)
	}
	return string(text)
}

// compareSizes runs a sub-benchmark for each of two sizes, and reports the ratio of their CPU times.
// Each size has a node of its own, which stops before the next one starts. prepare returns the
// operation to measure.
func compareSizes(b *testing.B, name string, small, large int, prepare func(b *testing.B, n *node.Node, size int) func(i int)) {
	costs := map[int]float64{}
	for _, size := range []int{small, large} {
		b.Run(fmt.Sprintf("%s=%d", name, size), func(b *testing.B) {
			nodes, _ := startBenchNodes(b, 1, func(c *node.Config) { c.Memory = 4 << 30 })
			operation := prepare(b, nodes[0], size)
			awaitIdle(b)

			before := cpuTime(b)
			for i := 0; b.Loop(); i++ {
				operation(i)
			}
			costs[size] = microseconds(cpuTime(b)-before) / float64(b.N)
			b.ReportMetric(costs[size], "cpu-us/op")
			if size == large && costs[small] > 0 {
				b.ReportMetric(costs[large]/costs[small], "ratio")
			}
		})
	}
}

// BenchmarkWatchedBuckets writes to the watched buckets of one type in turn, and waits for each event.
func BenchmarkWatchedBuckets(b *testing.B) {
	compareSizes(b, "buckets", 10, 1000, func(b *testing.B, n *node.Node, buckets int) func(int) {
		typeURL := "http://" + n.Self().HTTP + "/v1/types/tenants"
		readResponse(b, "PUT", typeURL+"/props", `{"changes":"1h"}`)
		feeds := make([]*bufio.Scanner, buckets)
		for i := range feeds {
			stream := openResponse(b, "GET", fmt.Sprintf("%s/buckets/b%d/changes", typeURL, i), "")
			b.Cleanup(func() { stream.Close() })
			feeds[i] = bufio.NewScanner(stream)
			skipToLine(b, feeds[i], `"caught_up"`)
		}
		<-time.After(4 * time.Second) // A new reader polls more often.

		return func(i int) {
			readResponse(b, "PUT", fmt.Sprintf("%s/buckets/b%d/keys/k%d", typeURL, i%buckets, i), "1")
			skipToLine(b, feeds[i%buckets], `"key"`)
		}
	})
}

func skipToLine(b *testing.B, feed *bufio.Scanner, text string) {
	for feed.Scan() {
		if strings.Contains(feed.Text(), text) {
			return
		}
	}
	b.Fatalf("the feed has ended before a line with %s: %v", text, feed.Err())
}

// BenchmarkCustomizedBuckets changes the properties of one bucket among many. In the texts, # stands
// for a number, so that no two buckets or changes are alike.
func BenchmarkCustomizedBuckets(b *testing.B) {
	const derived = `{"indexes":{"f_bin":"/f#"},"changes":"1#h"}`
	for _, c := range []struct{ name, existing, change string }{
		{"plain", `{"r":1}`, `{"note":#}`},
		{"with-indexes-and-feeds", derived, `{"note":#}`},
		{"changing-indexes-and-feeds", derived, `{"indexes":{"f_bin":"/g#"},"changes":"100#m"}`},
	} {
		body := func(text string, i int) string {
			return `{"props":` + strings.ReplaceAll(text, "#", fmt.Sprint(i)) + `}`
		}
		compareSizes(b, c.name+"/buckets", 100, 5000, func(b *testing.B, n *node.Node, buckets int) func(int) {
			changes := make([]props.Change, buckets)
			for i := range changes {
				var err error
				if changes[i], err = props.ParseChange("", fmt.Sprint("b", i), []byte(body(c.existing, i))); err != nil {
					b.Fatal(err)
				}
			}
			if _, err := nodeparts.Of(n).Props.Apply(changes...); err != nil {
				b.Fatal(err)
			}

			return func(i int) { setBenchProps(b, n.Self().HTTP, fmt.Sprint("b", i%buckets), body(c.change, i)) }
		})
	}
}

// BenchmarkIndexedLargeValues queries an index of header terms for the keys of 16 values.
func BenchmarkIndexedLargeValues(b *testing.B) {
	const keys = 16
	compareSizes(b, "bytes", 1000, 8_000_000, func(b *testing.B, n *node.Node, size int) func(int) {
		setBenchProps(b, n.Self().HTTP, "files", `{"props":{"max_value_bytes":8000000}}`)
		bucketURL := "http://" + n.Self().HTTP + "/buckets/files"
		for i := range keys {
			readResponse(b, "PUT", fmt.Sprint(bucketURL, "/keys/file", i), strings.Repeat("1", size), "X-Riak-Index-Tag_bin", "a")
		}

		return func(int) {
			if page := readResponse(b, "GET", bucketURL+"/index/tag_bin/a", ""); strings.Count(page, `"file`) != keys {
				b.Fatalf("got %s, want %d keys", page, keys)
			}
		}
	})
}
