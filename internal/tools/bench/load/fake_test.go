package load

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/workload"
)

// reply describes how a fake node responds to a request.
type reply struct {
	// raw is the complete response. If it is empty, the node responds with success. If it is drop,
	// the node closes the connection.
	raw       string
	delay     time.Duration // delay before the response
	hang      bool          // never respond
	thenClose bool          // close the connection after the response
}

const (
	okGet = "HTTP/1.1 200 OK\r\nX-Riak-Vclock: abc=\r\nContent-Length: 5\r\n\r\nvalue"
	okPut = "HTTP/1.1 204 No Content\r\nX-Cartwheel-Receipt: n=3\r\n\r\n"
	drop  = "drop"
)

func statusResponse(code int) string {
	return fmt.Sprintf("HTTP/1.1 %d Text\r\nX-Cartwheel-Receipt: n=3\r\nContent-Length: 4\r\n\r\ntext", code)
}

// request is what a fake node has received.
type request struct {
	*http.Request
	body       string
	receivedAt time.Time
}

// fakeNodes simulates nodes with in-memory connections, so that it works in a synctest bubble.
type fakeNodes struct {
	respond func(seq int, r request) reply

	mu    sync.Mutex
	seq   int               // number of requests so far
	down  map[string]bool   // addresses that refuse connections
	dials map[string]int    // connection attempts by address
	conns map[net.Conn]bool // the server side of each connection
	wg    sync.WaitGroup
}

func newFakeNodes(respond func(seq int, r request) reply) *fakeNodes {
	return &fakeNodes{respond: respond, down: map[string]bool{}, dials: map[string]int{}, conns: map[net.Conn]bool{}}
}

func respondAfter10ms(int, request) reply { return reply{delay: 10 * time.Millisecond} }

func (f *fakeNodes) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dials[addr]++
	if f.down[addr] || ctx.Err() != nil {
		return nil, fmt.Errorf("dial %s: refused", addr)
	}
	near, far := net.Pipe()
	f.conns[far] = true
	f.wg.Go(func() { f.serve(far) })
	return near, nil
}

func (f *fakeNodes) serve(c net.Conn) {
	defer c.Close()
	for in := bufio.NewReader(c); ; {
		hr, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		receivedAt := time.Now()
		body, err := io.ReadAll(hr.Body)
		if err != nil {
			return
		}
		f.mu.Lock()
		f.seq++
		seq := f.seq
		f.mu.Unlock()
		p := f.respond(seq, request{hr, string(body), receivedAt})
		if p.hang {
			io.Copy(io.Discard, in) // Block until the client disconnects.
			return
		}
		time.Sleep(p.delay)
		if p == (reply{delay: p.delay}) {
			if p.raw = okPut; hr.Method == http.MethodGet {
				p.raw = okGet
			}
		}
		if p.raw == drop {
			return
		}
		if _, err := io.WriteString(c, p.raw); err != nil || p.thenClose {
			return
		}
	}
}

// kill makes the node at addr refuse new connections, and closes the existing connections of all
// nodes.
func (f *fakeNodes) kill(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.down[addr] = true
	for c := range f.conns {
		c.Close()
	}
}

// loadConfig returns a load of the named workload on the nodes a and b, with values of 1 KiB.
func (f *fakeNodes) loadConfig(tb testing.TB, name string, clients int, length time.Duration) Config {
	tb.Helper()
	w, err := workload.Parse(name)
	if err != nil {
		tb.Fatal(err)
	}
	keys, err := workload.ParseKeys(w.Distribution(), 10_000)
	if err != nil {
		tb.Fatal(err)
	}
	return Config{Access: Access{Targets: []string{"a:1", "b:1"}, Bucket: "b", Timeout: 10 * time.Second, Dial: f.dial},
		Workload: w, Keys: keys, Sizes: workload.Sizes{Min: 1024, Max: 1024}, Clients: clients, For: length, Interval: time.Second}
}

// run executes a load against the fake nodes, and waits until their goroutines have exited.
func (f *fakeNodes) run(t *testing.T, c Config) *Outcome {
	t.Helper()
	o, err := New(c).Do(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	f.wg.Wait()
	return o
}
