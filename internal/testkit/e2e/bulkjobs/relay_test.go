package bulkjobs

import (
	"context"
	"fmt"
	"math"
	"net"
	"sync"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const (
	noLimit = math.MaxInt64
	// relayChunkBytes is the most by which the relay can exceed its limit.
	relayChunkBytes = 4096
)

// relay forwards TCP connections to a node. It holds back all requests and responses once a limit
// on their bytes is reached, so the node has then done work of which the command does not know.
type relay struct {
	addr, target string
	disconnect   func() // closes the listener and all connections, and waits for their goroutines

	mu            sync.Mutex
	changed       *sync.Cond
	passed, limit int64
	connections   int
}

func startRelay(t *testing.T, target string) *relay {
	r := &relay{addr: e2e.Addr(lab.AllocatePorts(t, 0)), target: target, limit: noLimit}
	r.changed = sync.NewCond(&r.mu)

	r.listen(t)
	t.Cleanup(func() { r.disconnect() })
	return r
}

// listen accepts connections until the next call of disconnect.
func (r *relay) listen(t *testing.T) {
	var listener net.Listener
	// A child process that has not called exec yet can still hold the previous listener.
	e2e.Eventually(t, e2e.ShortTimeout, "the relay listens", func() (err error) {
		listener, err = net.Listen("tcp", r.addr)
		return err
	})

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			command, err := listener.Accept()
			if err != nil {
				if ctx.Err() == nil {
					t.Errorf("the relay cannot accept connections: %v", err)
				}
				return
			}
			running.Go(func() { r.serve(ctx, command) })
		}
	})

	r.disconnect = func() {
		r.update(cancel)
		listener.Close()
		running.Wait()
	}
}

// serve returns when both the command and the node have closed their connection, or when ctx ends.
func (r *relay) serve(ctx context.Context, command net.Conn) {
	defer command.Close()
	r.update(func() { r.connections++ })
	defer r.update(func() { r.connections-- })

	node, err := net.Dial("tcp", r.target)
	if err != nil {
		return // The node is down, which the command learns from the closed connection.
	}
	defer node.Close()

	stop := context.AfterFunc(ctx, func() {
		command.Close()
		node.Close()
	})
	defer stop()

	var requests sync.WaitGroup
	requests.Go(func() { r.forward(ctx, command, node) })
	r.forward(ctx, node, command)
	requests.Wait()
}

// forward copies one direction of a connection. It reads to the end even if the receiver has died,
// so that a connection lasts for as long as the node works on its request.
func (r *relay) forward(ctx context.Context, from, to net.Conn) {
	chunk := make([]byte, relayChunkBytes)
	for {
		n, err := from.Read(chunk)
		if err != nil || !r.awaitTurn(ctx, n) {
			break
		}
		_, _ = to.Write(chunk[:n]) // The tests kill receivers on purpose.
	}
	_ = to.(*net.TCPConn).CloseWrite() // Likewise.
}

// awaitTurn blocks while the limit is reached, and then counts the bytes. It returns false if ctx
// has ended.
func (r *relay) awaitTurn(ctx context.Context, bytes int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.passed >= r.limit && ctx.Err() == nil {
		r.changed.Wait()
	}

	r.passed += int64(bytes)
	return ctx.Err() == nil
}

func (r *relay) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	r.changed.Broadcast()
}

// holdAfter lets the given number of further bytes pass, and resets the count of passedBytes.
func (r *relay) holdAfter(bytes int64) {
	r.update(func() { r.passed, r.limit = 0, bytes })
}

func (r *relay) raiseLimit(bytes int64) {
	r.update(func() { r.limit += bytes })
}

func (r *relay) release() { r.holdAfter(noLimit) }

func (r *relay) passedBytes() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.passed
}

func (r *relay) checkHolding() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.passed < r.limit {
		return fmt.Errorf("%d of %d bytes have passed", r.passed, r.limit)
	}
	return nil
}

func (r *relay) checkIdle() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.connections > 0 {
		return fmt.Errorf("%d connections are open", r.connections)
	}
	return nil
}
