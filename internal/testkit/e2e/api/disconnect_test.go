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

// clientsPerCase is the number of clients that disconnect in each test case.
const clientsPerCase = 150

// goroutineSlack is the increase in goroutines that does not count as a leak. It allows for the
// test's own connections, for timers, and for probes from other nodes.
const goroutineSlack = 12

// Clients disconnect at every stage of a request. The node must cancel their requests and store no
// partial values.
func TestClientDisconnectsLeakNothing(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 3)
	n := nodes[0]
	for i := range 50 { // Start the goroutines that the node creates on first use.
		n.MustPut(t, fmt.Sprintf("/buckets/warm/keys/%d", i))
	}
	before := stableGoroutineCount(t, n)
	head := func(key string, length int, query string) string {
		return fmt.Sprintf("PUT /buckets/gone/keys/%s%s HTTP/1.1\r\nHost: n\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n", key, query, length)
	}
	const mebibyte = 1 << 20
	half := strings.Repeat("x", mebibyte/2)

	for _, c := range []struct {
		name, request string
		pause         bool // pauses the third node, so that requests for three replicas block
	}{
		{name: "half a header", request: "PUT /buckets/gone/keys/k HTTP/1.1\r\nHost:"},
		{name: "no body", request: head("k", mebibyte, "")},
		{name: "half a body", request: head("k", mebibyte, "") + half},
		{name: "half a chunk", request: "PUT /buckets/gone/keys/k HTTP/1.1\r\nHost: n\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n10000\r\nabc"},
		{name: "response is never read", request: "GET /buckets/warm/keys/1 HTTP/1.1\r\nHost: n\r\n\r\n"},
		{name: "a write that waits for a replica", request: head("waits", 1, "?w=3&timeout=30000") + "x", pause: true},
		{name: "a read that waits for a replica", request: "GET /buckets/warm/keys/1?r=3&timeout=30000 HTTP/1.1\r\nHost: n\r\n\r\n", pause: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var conns []net.Conn
			send := func() {
				closeAll(conns)
				conns = nil
				for range clientsPerCase {
					conn := dial(t, n.HTTP)
					if _, err := io.WriteString(conn, c.request); err != nil {
						t.Fatal(err)
					}
					conns = append(conns, conn)
				}
			}
			if c.pause {
				defer nodes[2].Signal(syscall.SIGCONT)
				sendWhilePaused(t, n, nodes[2], send)
			} else {
				send()
			}
			// The kernel buffers the data before the node has accepted the connection, so wait for
			// the node.
			if c.name == "half a body" {
				e2e.Eventually(t, e2e.ShortTimeout, "the open requests show up as goroutines", func() error {
					if now := n.Metric(t, "go_goroutines"); now < before+clientsPerCase/2 {
						return fmt.Errorf("%.0f with %d requests, %.0f before", now, clientsPerCase, before)
					}
					return nil
				})
			}
			closeAll(conns)
			e2e.Eventually(t, e2e.ShortTimeout, "the goroutines exit", func() error {
				if now := n.Metric(t, "go_goroutines"); now > before+goroutineSlack {
					return fmt.Errorf("%.0f, before %.0f", now, before)
				}
				return nil
			})
		})
	}
	nodes[2].AwaitReady(t)
	if status := getStatus(t, n, "/buckets/gone/keys/k"); status != http.StatusNotFound {
		t.Errorf("half a body was stored: %d", status)
	}
	e2e.Eventually(t, e2e.ShortTimeout, "no request is in flight", func() error {
		if inFlight := n.Metric(t, "cartwheel_requests_in_flight"); inFlight != 0 {
			return fmt.Errorf("%.0f requests are in flight", inFlight)
		}
		return nil
	})
}

func closeAll(conns []net.Conn) {
	for _, conn := range conns {
		conn.Close()
	}
}

// sendWhilePaused pauses a node, calls send, and waits until the requests are blocked on the paused
// node. On a busy machine, the paused node may be marked as down before all requests arrive, and
// then they do not block. In that case the node is resumed and the attempt is repeated.
func sendWhilePaused(t *testing.T, n, paused *e2e.Node, send func()) {
	t.Helper()
	var sent time.Time
	e2e.Eventually(t, e2e.ShortTimeout, "the requests block", func() error {
		if time.Since(sent) > 3*time.Second {
			paused.Signal(syscall.SIGCONT)
			if status := getStatus(t, n, "/buckets/warm/keys/1?r=3"); status != http.StatusOK {
				return fmt.Errorf("a read with r=3 returned %d", status)
			}
			paused.Pause(t)
			send()
			sent = time.Now()
		}
		if now := n.Metric(t, "cartwheel_requests_in_flight"); now < clientsPerCase/2 {
			return fmt.Errorf("%.0f requests are in flight", now)
		}
		return nil
	})
}

// stableGoroutineCount waits until the node's number of goroutines is nearly constant, and returns
// that number.
func stableGoroutineCount(t *testing.T, n *e2e.Node) float64 {
	t.Helper()
	last, same := -1.0, 0
	e2e.Eventually(t, e2e.ShortTimeout, "the number of goroutines is stable", func() error {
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

// getStatus sends a GET request and returns the status code.
func getStatus(t *testing.T, n *e2e.Node, path string) int {
	t.Helper()
	resp, err := lab.HTTP.Get("http://" + n.HTTP + path)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}
