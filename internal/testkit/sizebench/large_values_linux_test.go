package sizebench

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/testkit/e2e"
)

const largeKeys = "/v1/buckets/" + bucket + "/keys/"

// probe is a request for a value of the largest size.
type probe struct {
	name, method string
	header       http.Header
}

var (
	wholeValue  = probe{"GET", http.MethodGet, nil}
	storeValue  = probe{"PUT", http.MethodPut, http.Header{"Content-Type": {"application/octet-stream"}}}
	shortProbes = []probe{
		{"HEAD", http.MethodHead, nil},
		{"304", http.MethodGet, http.Header{"If-None-Match": {"*"}}},
		{"range", http.MethodGet, http.Header{"Range": {"bytes=0-9"}}},
	}
)

// send reads the whole response, which must be a success, and returns its header.
func (p probe) send(b *testing.B, n *e2e.Node, path, body string) http.Header {
	request, err := http.NewRequestWithContext(b.Context(), p.method, "http://"+n.HTTP+path, strings.NewReader(body))
	check(b, err)
	if p.header != nil {
		request.Header = p.header
	}

	response, err := http.DefaultClient.Do(request)
	check(b, err)
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	check(b, err)
	if response.StatusCode >= http.StatusBadRequest {
		b.Fatalf("%s of %s: status %d", p.name, path, response.StatusCode)
	}
	return response.Header
}

// BenchmarkSlowSenders compares the uploads that twelve and three slow clients finish, each group
// on its own node. One upload takes 25 s, so a trial needs a few minutes, but little CPU time.
func BenchmarkSlowSenders(b *testing.B) {
	clusters := []*uploadCluster{startUploadCluster(b, 1), startUploadCluster(b, 1)}
	ctx, stop := context.WithTimeout(b.Context(), period(b))
	defer stop()

	var finished [2]atomic.Int64
	var clients sync.WaitGroup
	for i, count := range []int{3, 12} {
		for range count {
			clients.Go(func() {
				for ctx.Err() == nil {
					if err := clusters[i].uploadSlowly(ctx); err == nil {
						finished[i].Add(1)
					} else {
						time.Sleep(100 * time.Millisecond) // The node refuses the uploads that have no room.
					}
				}
			})
		}
	}
	clients.Wait()

	few, many := finished[0].Load(), finished[1].Load()
	report("twelve clients finished %d uploads, and three finished %d: %.2f times as many; peak resident memory: %.0f of %d MiB",
		many, few, float64(many)/float64(max(few, 1)), clusters[1].peakMiB(b), uploadMemoryMiB)
}

// uploadSlowly sends one value at 320 kB/s.
func (c *uploadCluster) uploadSlowly(ctx context.Context) error {
	conn, err := net.Dial("tcp", c.nodes[0].HTTP)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	// With a large buffer, the client would continue to send while the node does not read.
	if err := conn.(*net.TCPConn).SetWriteBuffer(64 << 10); err != nil {
		return err
	}

	const piece = 32_000
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	_, err = fmt.Fprintf(conn, "PUT %s%d HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n", largeKeys, c.keys.Add(1), len(c.value))
	for sent := 0; sent < len(c.value) && err == nil; sent += piece {
		<-tick.C
		_, err = io.WriteString(conn, c.value[sent:sent+piece])
	}
	if err != nil {
		return err
	}

	status, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && !strings.HasPrefix(status, "HTTP/1.1 204") {
		return fmt.Errorf("the upload got %q", status)
	}
	return err
}

// BenchmarkStalledDownloads compares short responses on two nodes, one of which has more stalled
// downloads than its budget holds.
func BenchmarkStalledDownloads(b *testing.B) {
	clusters := []*uploadCluster{startUploadCluster(b, 1), startUploadCluster(b, 1)}
	for _, c := range clusters {
		storeValue.send(b, c.nodes[0], largeKeys+"large", c.value)
		storeValue.send(b, c.nodes[0], largeKeys+"medium", c.value[:100_000])
	}

	busy := clusters[1].nodes[0]
	for range 8 {
		conn, err := net.Dial("tcp", busy.HTTP)
		check(b, err)
		defer conn.Close()
		_, err = io.WriteString(conn, "GET "+largeKeys+"large HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
		check(b, err)
	}
	time.Sleep(period(b)) // The downloads fill their buffers.

	compare := func(p probe, key string) {
		var millis [2][]float64
		for range setting(b, "ROUNDS", 1) {
			for i, c := range clusters {
				start := time.Now()
				p.send(b, c.nodes[0], largeKeys+key, "")
				millis[i] = append(millis[i], 1000*time.Since(start).Seconds())
			}
		}
		alone, during := median(millis[0]), median(millis[1])
		report("%s of the %s value: %.2f ms alone, and %.2f times as long during the downloads", p.name, key, alone, during/alone)
	}
	for _, p := range shortProbes {
		compare(p, "large")
	}
	compare(wholeValue, "medium")
	report("peak resident memory: %.0f of %d MiB", clusters[1].peakMiB(b), uploadMemoryMiB)
}

// BenchmarkCopiesPerRead divides the traffic between four nodes by the size of the value that the
// one node without a replica reads.
func BenchmarkCopiesPerRead(b *testing.B) {
	c := startUploadCluster(b, 4)
	paths := []string{largeKeys + "k"}
	if period(b) >= time.Second { // A consistent type needs a settled cluster.
		setType := probe{"PUT", http.MethodPut, http.Header{"Content-Type": {"application/json"}}}
		setType.send(b, c.nodes[0], "/types/c/props", `{"props":{"consistent":true,"max_value_bytes":8000000}}`)
		c.awaitReplication(b)
		paths = append(paths, "/v1/types/c/buckets/b/keys/k")
	}

	for _, path := range paths {
		storeValue.send(b, c.nodes[0], path, c.value)
		c.awaitReplication(b)
		reader := c.findNonOwner(b, path)

		measure := func(p probe, rounds int) {
			before := sumMetric(b, c.nodes, "cartwheel_peer_bytes_sent_total")
			for range rounds {
				p.send(b, reader, path, "")
			}
			time.Sleep(period(b)) // Further copies may follow the response.
			sent := sumMetric(b, c.nodes, "cartwheel_peer_bytes_sent_total") - before
			report("%s of %s: %.2f copies", p.name, path, sent/float64(rounds*valuesize.MaxLimit))
		}
		for _, p := range append([]probe{wholeValue}, shortProbes...) {
			measure(p, setting(b, "ROUNDS", 1))
		}
		measure(probe{"DELETE", http.MethodDelete, nil}, 1)
	}
}

// findNonOwner returns the node whose responses refer the client to an owner.
func (c *uploadCluster) findNonOwner(b *testing.B, path string) *e2e.Node {
	for _, n := range c.nodes {
		if wholeValue.send(b, n, path, "").Get("X-Cartwheel-Owner") != "" {
			return n
		}
	}
	b.Fatal("every node is an owner")
	return nil
}
