package chaos

import (
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/memnet"
)

// testNode is a host with a listener and a packet socket, like those that the transport opens.
type testNode struct {
	*Network
	addr    string
	ln      net.Listener
	packets net.PacketConn
}

// withThreeNodes runs f in a synctest bubble with three nodes, whose links have a delay of 1 ms.
func withThreeNodes(t *testing.T, f func(t *testing.T, n1, n2, n3 *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		mem := memnet.New(memnet.Config{Link: memnet.Link{Delay: time.Millisecond}})
		nodes := make([]*testNode, 3)
		for i, host := range []string{"n1", "n2", "n3"} {
			nodes[i] = newTestNode(t, mem, host)
		}
		f(t, nodes[0], nodes[1], nodes[2])
	})
}

func newTestNode(t *testing.T, mem *memnet.Net, host string) *testNode {
	t.Helper()
	p := &testNode{addr: host + ":8099"}
	var err error
	if p.Network, err = New(mem.Host(host), p.addr); err != nil {
		t.Fatal(err)
	}
	if p.ln, err = p.Listen(p.addr); err != nil {
		t.Fatal(err)
	}
	if p.packets, err = p.ListenPacket(p.addr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.SetCuts(nil)
		p.ln.Close()
		p.packets.Close()
		p.Close()
	})
	return p
}

// connect opens a stream from p to q.
func (p *testNode) connect(t *testing.T, q *testNode) (dialed, accepted net.Conn) {
	t.Helper()
	c, err := p.Dial(t.Context(), q.addr)
	if err != nil {
		t.Fatal(err)
	}
	a, err := q.ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		a.Close()
	})
	return c, a
}

// inbox collects the data that arrives at one end of a stream.
type inbox struct {
	mu   sync.Mutex // guards got and err for a test that reads them while more data is in flight
	got  []byte
	err  error
	done chan struct{}
}

// receive reads c to its end in the background. The fields of the result may be read after
// synctest.Wait.
func receive(c net.Conn) *inbox {
	in := &inbox{done: make(chan struct{})}
	go func() { // exits at the end of the stream
		defer close(in.done)
		b := make([]byte, 32<<10)
		for {
			k, err := c.Read(b)
			in.mu.Lock()
			in.got = append(in.got, b[:k]...)
			if err != io.EOF {
				in.err = err
			}
			in.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	return in
}

func (in *inbox) ended() bool {
	select {
	case <-in.done:
		return true
	default:
		return false
	}
}

// awaitDelivery advances the clock so that all data in flight arrives.
func awaitDelivery() {
	time.Sleep(time.Second)
	synctest.Wait()
}
