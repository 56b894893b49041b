// Package clustertest tests the admission control through HTTP. All times are simulated. Work takes
// no simulated time, so most tests saturate a node by taking its slots themselves.
package clustertest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/server/admission"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

var allKinds = []admission.Kind{admission.Read, admission.Write, admission.Batch, admission.Scan}

func oneSlot(cfg *node.Config) { cfg.Admission.MaxRunning = 1 }

// shortQueue makes one waiting request an overload, once it has waited for longer than a burst.
func shortQueue(cfg *node.Config) { cfg.Admission.MaxRequests = 2 }

func smallStore(cfg *node.Config) {
	cfg.Partitions = 1
	cfg.Durability = storage.OS
}

// startInOrder returns the nodes of a new cluster in the preference order of every key.
func startInOrder(env *nodetest.Env, n int, change ...func(*node.Config)) []*nodetest.Node {
	nodes := env.StartCluster(n, append(change, smallStore)...)
	env.AwaitSettled(nodes...)
	return env.InPreferenceOrder(nodes, "b", "k")
}

// onBothPaths runs a test with and without the HTTP fast path.
func onBothPaths(t *testing.T, test func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config))) {
	for _, isFast := range []bool{true, false} {
		t.Run(fmt.Sprint("fast=", isFast), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				test(t, env, func(cfg *node.Config) { cfg.NoLeanHTTP = !isFast })
			})
		})
	}
}

// takeSlots takes one slot of each kind. Its result may be called twice.
func takeSlots(t *testing.T, control *admission.Controller) (release func()) {
	t.Helper()
	tickets := make([]admission.Ticket, len(allKinds))
	for i, kind := range allKinds {
		nodetest.Must(t, control.TryStart(admission.Request{Kind: kind}, &tickets[i]))
	}
	return func() {
		for i := range tickets {
			tickets[i].Finish(admission.Outcome{})
		}
	}
}

// addWaiters queues n requests of each kind, which do nothing in their turn.
func addWaiters(t *testing.T, control *admission.Controller, n int) {
	for range n {
		for _, kind := range allKinds {
			go func() { // The bubble waits for this goroutine.
				var ticket admission.Ticket
				if control.Wait(t.Context(), admission.Request{Kind: kind}, &ticket) == nil {
					ticket.Finish(admission.Outcome{})
				}
			}()
		}
	}
	time.Sleep(time.Microsecond) // They arrive before the caller's next request.
}

// overload makes a node with oneSlot and shortQueue refuse requests for at least a second.
func overload(m *nodetest.Node) (end func()) {
	end = takeSlots(m.Env.T, m.Admission)
	addWaiters(m.Env.T, m.Admission, 1)
	m.Env.Await("an overload", m.Admission.IsOverloaded)
	return end
}

func wantIdle(t *testing.T, control *admission.Controller) {
	t.Helper()
	for _, stats := range control.Stats() {
		if stats.Running != 0 || stats.Waiting != 0 {
			t.Errorf("a lane is not idle: %+v", stats)
		}
	}
}

// call is a request as curl sends it.
type call struct {
	method, path, body string
	header             string // further lines
}

const chunked = "Transfer-Encoding: chunked\r\n"

// largeValue is not read before its turn, and does not fit into the network's buffers.
var largeValue = strings.Repeat("2", 100<<10)

func get(path string) call        { return call{method: "GET", path: path} }
func put(path, body string) call  { return call{method: "PUT", path: path, body: body} }
func post(path, body string) call { return call{method: "POST", path: path, body: body} }
func remove(path string) call     { return call{method: "DELETE", path: path} }

func (c call) with(header string) call {
	c.header += header
	return c
}

func (c call) asAttempt(id, number int) call {
	return c.with(fmt.Sprintf("X-Cartwheel-Request-Id: %032x\r\nX-Cartwheel-Attempt: %d\r\n", id, number))
}

func (c call) String() string { return c.method + " " + c.path }

func (c call) encode() string {
	contentType := "application/json"
	if strings.Contains(c.path, "/batch") {
		contentType = "application/x-ndjson"
	}

	head := fmt.Sprintf("%v HTTP/1.1\r\nHost: localhost\r\nContent-Type: %s\r\n%s", c, contentType, c.header)
	if strings.Contains(c.header, chunked) {
		return fmt.Sprintf("%s\r\n%x\r\n%s\r\n0\r\n\r\n", head, len(c.body), c.body)
	}
	return fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", head, len(c.body), c.body)
}

// wantSuccess runs the call on a new connection.
func (c call) wantSuccess(m *nodetest.Node) nodetest.Response {
	m.Env.T.Helper()
	conn := connect(m)
	defer conn.Close()
	return conn.send(c).wantSuccess()
}

// clientConn is a connection that stays open between requests.
type clientConn struct {
	net.Conn
	t         *testing.T
	responses *bufio.Reader
	latest    call
	sent      chan error // gets the result of writing the latest call
}

func connect(m *nodetest.Node) *clientConn { return wrapConn(m.Env.T, dial(m.Env, m.Self().HTTP)) }

func dial(env *nodetest.Env, address string) net.Conn {
	conn, err := env.Net.Host("client").Dial(env.T.Context(), address)
	nodetest.Must(env.T, err)
	return conn
}

func wrapConn(t *testing.T, conn net.Conn) *clientConn {
	nodetest.Must(t, conn.SetDeadline(time.Now().Add(5*time.Minute)))
	t.Cleanup(func() { conn.Close() })
	return &clientConn{Conn: conn, t: t, responses: bufio.NewReader(conn)}
}

// send does not block, like a socket with a large buffer.
func (c *clientConn) send(request call) *clientConn {
	sent := make(chan error, 1)
	c.latest = request
	c.sent = sent
	go func() {
		_, err := io.WriteString(c, request.encode())
		sent <- err
	}()
	return c
}

func (c *clientConn) writeText(text string) {
	_, err := io.WriteString(c, text)
	nodetest.Must(c.t, err)
}

// giveUp closes the connection. As in TCP, the close waits behind the rest of the request.
func (c *clientConn) giveUp() {
	go func() {
		<-c.sent
		c.Close()
	}()
}

// halfClose closes the sending side after the latest call. With TLS, it sends only the close alert.
func (c *clientConn) halfClose() *clientConn {
	nodetest.Must(c.t, <-c.sent)
	c.closeWrite()
	return c
}

func (c *clientConn) closeWrite() {
	nodetest.Must(c.t, c.Conn.(interface{ CloseWrite() error }).CloseWrite())
}

func (c *clientConn) receive() nodetest.Response {
	c.t.Helper()
	resp, err := http.ReadResponse(c.responses, nil)
	if err != nil {
		c.t.Fatalf("%v has no response: %v", c.latest, err)
	}
	body, err := io.ReadAll(resp.Body)
	nodetest.Must(c.t, err)
	return nodetest.Response{Status: resp.StatusCode, Header: resp.Header, Body: string(body)}
}

func (c *clientConn) wantSuccess() nodetest.Response {
	c.t.Helper()
	resp := c.receive()
	if resp.Status >= 300 || strings.Contains(resp.Body, `"error":`) {
		c.t.Errorf("%v has failed: %v", c.latest, resp)
	}
	return resp
}

func (c *clientConn) wantRefusal() {
	c.t.Helper()
	resp := c.receive()
	hasCode := resp.Header.Get("X-Cartwheel-Error-Code") == "overloaded"
	if strings.HasPrefix(c.latest.path, "/v1/") {
		hasCode = strings.Contains(resp.Body, `"code":"overloaded"`)
	}

	isExplained := resp.Header.Get("Retry-After") != "" && strings.Contains(resp.Body, "had no effect")
	isMarked := resp.Header.Get("X-Cartwheel-Refused") == "true"
	if resp.Status != 503 || !hasCode || !isExplained || !isMarked {
		c.t.Errorf("%v got %.400v, want a refusal", c.latest, resp)
	}

	// Released clients conclude from an outcome that the key is linearizable.
	want := ""
	if c.latest.method != "GET" && strings.Contains(c.latest.path, linearizableKey) {
		want = "not-applied"
	}
	if got := resp.Header.Get("X-Cartwheel-Outcome"); got != want {
		c.t.Errorf("the refusal of %v has the outcome %q, want %q", c.latest, got, want)
	}
}

// sendAll sends each call on a connection of its own.
func sendAll(m *nodetest.Node, calls ...call) (conns []*clientConn) {
	for _, c := range calls {
		conns = append(conns, connect(m).send(c))
	}
	return conns
}
