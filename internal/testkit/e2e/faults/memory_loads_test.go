package faults

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

const acceptSiblings = "Accept: multipart/mixed\r\n"

// stressLoad is a load that pushes a node to one of its limits. Each client repeats one of the
// requests, except that every second client is slow and never reads its response. If viaPeer is
// set, the clients connect to a peer of the node under test.
type stressLoad struct {
	name     string
	clients  int
	requests []rawRequest
	viaPeer  bool
}

// rawRequest is an HTTP request in two parts. Each client replaces the # in head with its own
// number, while all clients share the bytes of rest.
type rawRequest struct {
	head string
	rest []byte
}

func newRawRequest(method, path, headers, body string) rawRequest {
	return rawRequest{method + " " + path + " HTTP/1.1\r\nHost: 127.0.0.1\r\n",
		fmt.Appendf(nil, "%sContent-Length: %d\r\n\r\n%s", headers, len(body), body)}
}

func rawGet(path, headers string) rawRequest { return newRawRequest("GET", path, headers, "") }

func rawPut(key, headers, value string) rawRequest {
	return newRawRequest("PUT", "/buckets/b/keys/"+key, "Content-Type: text/plain\r\n"+headers, value)
}

func rawBatch(lines string) rawRequest {
	return newRawRequest("POST", "/buckets/b/batch", "Content-Type: application/x-ndjson\r\n", lines)
}

// withoutLastByte returns an incomplete request, which the node keeps in memory while it waits for
// the last byte.
func (r rawRequest) withoutLastByte() rawRequest { return rawRequest{r.head, r.rest[:len(r.rest)-1]} }

// numberedLines formats the numbers 0 to n-1 with the format, one per line.
func numberedLines(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format+"\r\n", i)
	}
	return b.String()
}

func stressLoads() []stressLoad {
	text := func(n int) string { return strings.Repeat("v", n) }
	gets := func(key string) rawRequest {
		return rawBatch(strings.Repeat(`{"op":"get","key":"`+key+`"}`+"\n", 1000))
	}
	small, large := rawPut("s#", "", text(64<<10)), rawPut("l#", "", text(1<<20))
	var loads []stressLoad
	var all []rawRequest
	add := func(name string, clients int, requests ...rawRequest) {
		loads, all = append(loads, stressLoad{name, clients, requests, false}), append(all, requests...)
	}
	add("connections", 2000, small.withoutLastByte(), small)
	add("headers", 500, rawPut("h", "Cookie: "+text(250<<10)+"\r\n", "v").withoutLastByte(), rawPut("h", numberedLines(25_000, "h%d:"), "v").withoutLastByte(),
		rawPut("m#", numberedLines(79, "X-Riak-Meta-%d: "+text(800)), "v"))
	add("values", 500, large)
	add("gzip", 500, rawGet("/buckets/b/keys/one", "Accept-Encoding: gzip, identity;q=0\r\n"), rawGet("/buckets/b/keys/one", ""))
	add("batch reads", 40, gets("huge"), gets("little"))
	add("batch writes", 40, rawBatch(numberedLines(1000, `{"op":"put","key":"b%d","value":"`+text(8300)+`"}`)))
	add("lists", 40, rawGet("/buckets/b/keys?keys=true", ""), rawGet("/buckets/b/keys?keys=stream", ""))
	add("object reads", 100, rawGet("/buckets/b/keys/huge", acceptSiblings), rawPut("huge", "If-Match: *\r\n", "v").withoutLastByte())
	// Repeat the cheaper requests, so that only a few clients of the combined load rewrite the 16
	// MiB object, which is slow.
	all = slices.Repeat(all, 6)
	add("object writes", 24, rawPut("huge", "", "v"), rawPut("huge?returnbody=true", acceptSiblings+"Idempotency-Key: once\r\n", "v"))
	return append(loads, stressLoad{"all at once", 500, all, false},
		stressLoad{"from a peer", 48, []rawRequest{large, small, rawPut("huge", "", "v"), rawGet("/buckets/b/keys/huge?r=all", "")}, true})
}

// stressClient sends raw requests to one node over TLS.
type stressClient struct {
	node      *e2e.Node
	tlsConfig *tls.Config
}

// writeInitialData stores the objects that the loads read. The values consist of zero bytes, which
// have the longest JSON encoding.
func (c stressClient) writeInitialData(t *testing.T) {
	c.awaitStatus(t, rawPut("little?pw=3", "Idempotency-Key: 1\r\n", string(make([]byte, 64<<10))), http.StatusNoContent)
	c.awaitStatus(t, rawPut("one", "Idempotency-Key: 1\r\n", numberedLines(130_000, "%d")), http.StatusNoContent)
	for i := range 16 {
		c.awaitStatus(t, rawPut("huge", fmt.Sprintf("Idempotency-Key: %d\r\n", i), string(make([]byte, 1020<<10))), http.StatusNoContent)
	}
	c.awaitStatus(t, rawBatch(numberedLines(1000, `{"op":"put","key":"%04000d","value":"v"}`)), http.StatusOK)
}

// awaitStatus repeats a request until its response has the wanted status.
func (c stressClient) awaitStatus(t *testing.T, r rawRequest, want int) {
	e2e.Eventually(t, e2e.ShortTimeout, r.head, func() error {
		if !c.node.Running() {
			t.Fatalf("%s has died", c.node.Name)
		}
		ctx, cancel := context.WithTimeout(t.Context(), e2e.ShortTimeout)
		defer cancel()
		got := 0
		if err := c.repeatRequest(ctx, r, false, func() {}, func(status int) { got = status; cancel() }); got != want {
			return fmt.Errorf("status %d: %w", got, err)
		}
		return nil
	})
}

// runLoad connects all clients, runs the load for a few seconds, and counts the responses by status
// code. The status 0 counts the clients whose connection failed.
func (c stressClient) runLoad(ctx context.Context, l stressLoad) map[int]int {
	ctx, cancel := context.WithTimeout(ctx, e2e.ShortTimeout)
	defer cancel()
	var mu sync.Mutex
	statuses, served := map[int]int{}, make(chan struct{})
	first := sync.OnceFunc(func() { close(served) })
	count := func(status int) {
		mu.Lock()
		defer mu.Unlock()
		statuses[status]++
		first()
	}
	var clients, connecting sync.WaitGroup
	connecting.Add(l.clients)
	for i := range l.clients {
		r := l.requests[i/2%len(l.requests)]
		r.head = strings.Replace(r.head, "#", strconv.Itoa(i), 1)
		clients.Go(func() {
			if c.repeatRequest(ctx, r, i%2 == 1, connecting.Done, count) != nil && ctx.Err() == nil {
				count(0)
			}
		})
	}
	connecting.Wait()
	select {
	case <-served:
	case <-ctx.Done():
	}
	e2e.Sleep(ctx, 5*time.Second)
	cancel()
	clients.Wait()
	return statuses
}

// repeatRequest sends a request repeatedly on one connection, until ctx is canceled or the
// connection fails. A slow client sends the request once and does not read the response. onDial is
// called after the connection attempt, even if that fails.
func (c stressClient) repeatRequest(ctx context.Context, r rawRequest, slow bool, onDial func(), onResponse func(status int)) error {
	conn, err := (&tls.Dialer{Config: c.tlsConfig}).DialContext(ctx, "tcp", c.node.HTTP)
	if onDial(); err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	for in := bufio.NewReader(conn); ctx.Err() == nil; {
		for _, part := range [][]byte{[]byte(r.head), r.rest} {
			if _, err := conn.Write(part); err != nil {
				return err
			}
		}
		if slow {
			<-ctx.Done()
		}
		resp, err := http.ReadResponse(in, nil)
		if err == nil {
			_, err = io.Copy(io.Discard, resp.Body)
		}
		if err != nil {
			return err
		}
		if onResponse(resp.StatusCode); resp.StatusCode == http.StatusServiceUnavailable {
			e2e.Sleep(ctx, time.Second)
		}
	}
	return ctx.Err()
}
