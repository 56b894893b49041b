package api

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// vanished is how many clients go away in each way.
const vanished = 150

// goroutineSlack is by how many goroutines a node may differ from before without having lost
// any: connections of this test, timers, probes of the others.
const goroutineSlack = 12

// TestClientGone has clients go away at every stage of a request. The node must end what they
// began.
func TestClientGone(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 3)
	n := nodes[0]
	for i := range 50 { // whatever is started at the first use
		n.MustPut(t, fmt.Sprintf("/buckets/warm/keys/%d", i))
	}
	before := settledGoroutines(t, n)
	head := func(key string, length int, query string) string {
		return fmt.Sprintf("PUT /buckets/gone/keys/%s%s HTTP/1.1\r\nHost: n\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n", key, query, length)
	}
	const mebibyte = 1 << 20
	half := strings.Repeat("x", mebibyte/2)

	for _, c := range []struct {
		name, request string
		pause         bool // the third node stands still meanwhile, so that w=3 waits
	}{
		{name: "half a header", request: "PUT /buckets/gone/keys/k HTTP/1.1\r\nHost:"},
		{name: "no body", request: head("k", mebibyte, "")},
		{name: "half a body", request: head("k", mebibyte, "") + half},
		{name: "half a chunk", request: "PUT /buckets/gone/keys/k HTTP/1.1\r\nHost: n\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n10000\r\nabc"},
		{name: "no interest in the answer", request: "GET /buckets/warm/keys/1 HTTP/1.1\r\nHost: n\r\n\r\n"},
		{name: "a write that waits for a replica", request: head("waits", 1, "?w=3&timeout=30000") + "x", pause: true},
		{name: "a read that waits for a replica", request: "GET /buckets/warm/keys/1?r=3&timeout=30000 HTTP/1.1\r\nHost: n\r\n\r\n", pause: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var conns []net.Conn
			send := func() {
				hangUp(conns)
				conns = nil
				for range vanished {
					conn := dial(t, n.HTTP)
					if _, err := io.WriteString(conn, c.request); err != nil {
						t.Fatal(err)
					}
					conns = append(conns, conn)
				}
			}
			if c.pause {
				defer nodes[2].Signal(syscall.SIGCONT)
				sendToPaused(t, n, nodes[2], send)
			} else {
				send()
			}
			if c.name == "half a body" { // the kernel takes it before the node has accepted the connection
				e2e.Eventually(t, e2e.ShortTimeout, "open requests show as goroutines, or this test would see no leak", func() error {
					if now := n.Metric(t, "go_goroutines"); now < before+vanished/2 {
						return fmt.Errorf("%.0f with %d requests, %.0f before", now, vanished, before)
					}
					return nil
				})
			}
			hangUp(conns)
			e2e.Eventually(t, e2e.ShortTimeout, "the goroutines end", func() error {
				if now := n.Metric(t, "go_goroutines"); now > before+goroutineSlack {
					return fmt.Errorf("%.0f, before %.0f", now, before)
				}
				return nil
			})
		})
	}
	nodes[2].AwaitReady(t)
	if status := get(t, n, "/buckets/gone/keys/k"); status != http.StatusNotFound {
		t.Errorf("half a body was stored: %d", status)
	}
	e2e.Eventually(t, e2e.ShortTimeout, "no request is under way", func() error {
		if inFlight := n.Metric(t, "cartwheel_requests_in_flight"); inFlight != 0 {
			return fmt.Errorf("%.0f are", inFlight)
		}
		return nil
	})
}

func hangUp(conns []net.Conn) {
	for _, conn := range conns {
		conn.Close()
	}
}

// sendToPaused returns when requests wait for a node that stands still. On a busy machine it may count as away before
// all have come, and then nobody waits for it: they are sent again.
func sendToPaused(t *testing.T, n, paused *e2e.Node, send func()) {
	t.Helper()
	var sent time.Time
	e2e.Eventually(t, e2e.ShortTimeout, "the requests wait", func() error {
		if time.Since(sent) > 3*time.Second {
			paused.Signal(syscall.SIGCONT)
			if status := get(t, n, "/buckets/warm/keys/1?r=3"); status != http.StatusOK {
				return fmt.Errorf("a read from all three: %d", status)
			}
			paused.Pause(t)
			send()
			sent = time.Now()
		}
		if now := n.Metric(t, "cartwheel_requests_in_flight"); now < vanished/2 {
			return fmt.Errorf("%.0f do", now)
		}
		return nil
	})
}

// settledGoroutines returns the number of goroutines once it has stopped to change much.
func settledGoroutines(t *testing.T, n *e2e.Node) float64 {
	t.Helper()
	last, same := -1.0, 0
	e2e.Eventually(t, e2e.ShortTimeout, "the goroutines settle", func() error {
		now := n.Metric(t, "go_goroutines")
		if same++; now > last+1 || now < last-1 {
			last, same = now, 0
		}
		if same < 10 {
			return fmt.Errorf("%.0f", now)
		}
		return nil
	})
	return last
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.DialTimeout("tcp", addr, e2e.ShortTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(e2e.ShortTimeout)); err != nil {
		t.Fatal(err)
	}
	return conn
}

// get returns the status of a read.
func get(t *testing.T, n *e2e.Node, path string) int {
	t.Helper()
	resp, err := lab.HTTP.Get("http://" + n.HTTP + path)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}
