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

const allSiblings = "Accept: multipart/mixed\r\n"

// A limitLoad is clients that each repeat one of its requests. Every other client is slow: it reads no answer.
type limitLoad struct {
	name     string
	clients  int
	requests []rawParts
	viaPeer  bool
}

// rawParts is a request. Each client puts its number in place of the # in head. Clients share the rest.
type rawParts struct {
	head string
	rest []byte
}

func rawOf(method, path, headers, body string) rawParts {
	return rawParts{method + " " + path + " HTTP/1.1\r\nHost: 127.0.0.1\r\n",
		fmt.Appendf(nil, "%sContent-Length: %d\r\n\r\n%s", headers, len(body), body)}
}

func rawGet(path, headers string) rawParts { return rawOf("GET", path, headers, "") }

func rawPut(key, headers, value string) rawParts {
	return rawOf("PUT", "/buckets/b/keys/"+key, "Content-Type: text/plain\r\n"+headers, value)
}

func rawBatch(lines string) rawParts {
	return rawOf("POST", "/buckets/b/batch", "Content-Type: application/x-ndjson\r\n", lines)
}

// stalled returns the request without its last byte.
func (r rawParts) stalled() rawParts { return rawParts{r.head, r.rest[:len(r.rest)-1]} }

// numberedLines returns n lines, each with its number.
func numberedLines(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format+"\r\n", i)
	}
	return b.String()
}

func limitLoads() []limitLoad {
	text := func(n int) string { return strings.Repeat("v", n) }
	gets := func(key string) rawParts { return rawBatch(strings.Repeat(`{"op":"get","key":"`+key+`"}`+"\n", 1000)) }
	small, large := rawPut("s#", "", text(64<<10)), rawPut("l#", "", text(1<<20))
	var loads []limitLoad
	var all []rawParts
	add := func(name string, clients int, requests ...rawParts) {
		loads, all = append(loads, limitLoad{name, clients, requests, false}), append(all, requests...)
	}
	add("connections", 2000, small.stalled(), small)
	add("headers", 500, rawPut("h", "Cookie: "+text(250<<10)+"\r\n", "v").stalled(), rawPut("h", numberedLines(25_000, "h%d:"), "v").stalled(),
		rawPut("m#", numberedLines(79, "X-Riak-Meta-%d: "+text(800)), "v"))
	add("values", 500, large)
	add("gzip", 500, rawGet("/buckets/b/keys/one", "Accept-Encoding: gzip, identity;q=0\r\n"), rawGet("/buckets/b/keys/one", ""))
	add("batch reads", 40, gets("huge"), gets("little"))
	add("batch writes", 40, rawBatch(numberedLines(1000, `{"op":"put","key":"b%d","value":"`+text(8300)+`"}`)))
	add("lists", 40, rawGet("/buckets/b/keys?keys=true", ""), rawGet("/buckets/b/keys?keys=stream", ""))
	add("object reads", 100, rawGet("/buckets/b/keys/huge", allSiblings), rawPut("huge", "If-Match: *\r\n", "v").stalled())
	all = slices.Repeat(all, 6) // few of all clients rewrite 16 MiB, which takes long
	add("object writes", 24, rawPut("huge", "", "v"), rawPut("huge?returnbody=true", allSiblings+"Idempotency-Key: once\r\n", "v"))
	return append(loads, limitLoad{"all at once", 500, all, false},
		limitLoad{"from a peer", 48, []rawParts{large, small, rawPut("huge", "", "v"), rawGet("/buckets/b/keys/huge?r=all", "")}, true})
}

// crowd is the clients of one node.
type crowd struct {
	node  *e2e.Node
	trust *tls.Config
}

// fill stores what the loads read. Zeros are the longest in JSON.
func (c crowd) fill(t *testing.T) {
	c.must(t, rawPut("little?pw=3", "Idempotency-Key: 1\r\n", string(make([]byte, 64<<10))), http.StatusNoContent)
	c.must(t, rawPut("one", "Idempotency-Key: 1\r\n", numberedLines(130_000, "%d")), http.StatusNoContent)
	for i := range 16 {
		c.must(t, rawPut("huge", fmt.Sprintf("Idempotency-Key: %d\r\n", i), string(make([]byte, 1020<<10))), http.StatusNoContent)
	}
	c.must(t, rawBatch(numberedLines(1000, `{"op":"put","key":"%04000d","value":"v"}`)), http.StatusOK)
}

// must repeats a request until it gets the status.
func (c crowd) must(t *testing.T, r rawParts, want int) {
	e2e.Eventually(t, e2e.ShortTimeout, r.head, func() error {
		if !c.node.Running() {
			t.Fatalf("%s has died", c.node.Name)
		}
		ctx, cancel := context.WithTimeout(t.Context(), e2e.ShortTimeout)
		defer cancel()
		got := 0
		if err := c.repeat(ctx, r, false, func() {}, func(status int) { got = status; cancel() }); got != want {
			return fmt.Errorf("status %d: %w", got, err)
		}
		return nil
	})
}

// press connects all clients, runs the load for some seconds, and counts the answers by status. 0 is a client that was cut off.
func (c crowd) press(ctx context.Context, l limitLoad) map[int]int {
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
			if c.repeat(ctx, r, i%2 == 1, connecting.Done, count) != nil && ctx.Err() == nil {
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

// repeat sends a request again and again, until ctx or the connection ends. A slow client sends it once.
func (c crowd) repeat(ctx context.Context, r rawParts, slow bool, dialed func(), answered func(status int)) error {
	conn, err := (&tls.Dialer{Config: c.trust}).DialContext(ctx, "tcp", c.node.HTTP)
	if dialed(); err != nil {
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
		if answered(resp.StatusCode); resp.StatusCode == http.StatusServiceUnavailable {
			e2e.Sleep(ctx, time.Second)
		}
	}
	return ctx.Err()
}
