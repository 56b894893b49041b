package transport

import (
	"bufio"
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/memnet"
)

const (
	echoKind    Kind = iota + 1 // responds with the payload
	delayedKind                 // responds after the duration in the payload
	ignoredKind                 // never responds
	openKind                    // is served across clusters
)

// testEnv is an in-memory network for test nodes. It runs in a synctest bubble, which fails the
// test if a goroutine leaks.
type testEnv struct {
	*testing.T
	net *memnet.Net
}

func runWithNetwork(t *testing.T, cfg memnet.Config, f func(w testEnv)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(testEnv{t, memnet.New(cfg)}) })
}

// startNode starts a node at name:8099 in cluster "c".
func (w testEnv) startNode(name string, change ...func(*Config)) *Transport {
	w.Helper()
	cfg := Config{
		Network: w.net.Host(name),
		Listen:  name + ":8099",
		Node:    "uuid-" + name,
		Cluster: "c",
		Handler: serveTest,
		Open:    func(k Kind) bool { return k == openKind },
	}
	for _, f := range change {
		f(&cfg)
	}
	t, err := New(cfg)
	if err != nil {
		w.Fatal(err)
	}
	t.Start()
	w.Cleanup(func() { t.Close() })
	return t
}

func serveTest(_ Peer, req Request, reply func(Response)) {
	switch req.Kind {
	case ignoredKind:
	case delayedKind:
		d, err := time.ParseDuration(string(req.Payload))
		if err != nil {
			reply(Response{Status: StatusError})
			return
		}
		time.AfterFunc(d, func() { reply(Response{Payload: req.Payload}) })
	default:
		reply(Response{Ring: req.Ring, Payload: req.Payload})
	}
}

type callResult struct {
	Response
	err  error
	took time.Duration
}

// callAsync starts a call, and returns a channel that receives its result.
func callAsync(t *Transport, addr string, req Request) <-chan callResult {
	if req.Timeout == 0 {
		req.Timeout = 10 * time.Second
	}
	begin := time.Now()
	c := make(chan callResult, 2) // so that a second result would be visible
	t.Call(addr, req, func(res Response, err error) { c <- callResult{res, err, time.Since(begin)} })
	return c
}

func callSync(t *Transport, addr string, req Request) callResult { return <-callAsync(t, addr, req) }

// mustEcho fails the test unless a call to addr succeeds.
func (w testEnv) mustEcho(t *Transport, addr string) {
	w.Helper()
	if got := callSync(t, addr, Request{Kind: echoKind, Payload: []byte("hello")}); got.err != nil ||
		string(got.Payload) != "hello" {
		w.Fatalf("echo from %s: %q, %v", addr, got.Payload, got.err)
	}
}

// rawHello returns a valid hello for a rawConn.
func rawHello(change ...func(*hello)) hello {
	h := hello{versions: VersionRange{1, 1}, incarnation: 7, maxFrame: 256 << 10, maxMessage: 128 << 20, node: "raw",
		cluster: "c", addr: "raw:1"}
	for _, f := range change {
		f(&h)
	}
	return h
}

// rawConn is a connection on which a test speaks the wire protocol directly.
type rawConn struct {
	net.Conn
	r *bufio.Reader
}

func (w testEnv) dialRaw(addr string) rawConn {
	w.Helper()
	c, err := w.net.Host("raw").Dial(context.Background(), addr)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { c.Close() })
	return rawConn{c, bufio.NewReader(c)}
}

// swapHellos writes the given hello and reads the peer's.
func (w testEnv) swapHellos(c rawConn, own hello) hello {
	w.Helper()
	if _, err := c.Write(own.appendTo(nil)); err != nil {
		w.Fatal(err)
	}
	var magic [4]byte
	if _, err := io.ReadFull(c.r, magic[:]); err != nil || string(magic[:]) != callMagic {
		w.Fatalf("magic %q, %v", magic, err)
	}
	other, err := readHello(c.r)
	if err != nil {
		w.Fatal(err)
	}
	return other
}

func (w testEnv) sendFrames(c rawConn, frames ...[]byte) {
	w.Helper()
	for _, f := range frames {
		if _, err := c.Write(f); err != nil {
			w.Fatal(err)
		}
	}
}

// nextFrame returns the next frame that is not a heartbeat.
func (c rawConn) nextFrame() (header, []byte, error) {
	for {
		h, payload, err := readFrame(c.r, 256<<10)
		if err != nil || !h.hasFlag(flagHeartbeat) {
			return h, payload, err
		}
	}
}

func encodeFrame(h header, payload []byte) []byte { return appendFrame(nil, h, payload) }
