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

// reply is what a fake node does with a request.
type reply struct {
	raw   string        // the answer; empty: that of a node in good health; drop: the connection is closed
	after time.Duration // before that
	hang  bool          // no answer, ever
	last  bool          // the connection is closed after the answer
}

const (
	okGet = "HTTP/1.1 200 OK\r\nX-Riak-Vclock: abc=\r\nContent-Length: 5\r\n\r\nvalue"
	okPut = "HTTP/1.1 204 No Content\r\nX-Cartwheel-Receipt: n=3\r\n\r\n"
	drop  = "drop"
)

func status(code int) string {
	return fmt.Sprintf("HTTP/1.1 %d Text\r\nX-Cartwheel-Receipt: n=3\r\nContent-Length: 4\r\n\r\ntext", code)
}

// request is what a fake node has received.
type request struct {
	*http.Request
	body  string
	begun time.Time
}

// fakes are nodes on in-memory connections. All of it works in a bubble.
type fakes struct {
	answer func(seq int, r request) reply

	mu    sync.Mutex
	seq   int               // requests, counted from 1
	down  map[string]bool   // refuse connections
	dials map[string]int    // attempts
	conns map[net.Conn]bool // the nodes' ends
	wg    sync.WaitGroup
}

func newFakes(answer func(seq int, r request) reply) *fakes {
	return &fakes{answer: answer, down: map[string]bool{}, dials: map[string]int{}, conns: map[net.Conn]bool{}}
}

// slow answers after 10 ms.
func slow(int, request) reply { return reply{after: 10 * time.Millisecond} }

func (f *fakes) dial(ctx context.Context, _, addr string) (net.Conn, error) {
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

func (f *fakes) serve(c net.Conn) {
	defer c.Close()
	for in := bufio.NewReader(c); ; {
		hr, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		begun := time.Now()
		body, err := io.ReadAll(hr.Body)
		if err != nil {
			return
		}
		f.mu.Lock()
		f.seq++
		seq := f.seq
		f.mu.Unlock()
		p := f.answer(seq, request{hr, string(body), begun})
		if p.hang {
			io.Copy(io.Discard, in) // until the client has gone
			return
		}
		time.Sleep(p.after) // sleep-ok: in the bubble of the test that made the fakes
		if p == (reply{after: p.after}) {
			if p.raw = okPut; hr.Method == http.MethodGet {
				p.raw = okGet
			}
		}
		if p.raw == drop {
			return
		}
		if _, err := io.WriteString(c, p.raw); err != nil || p.last {
			return
		}
	}
}

// kill makes a node refuse connections, and ends all there are.
func (f *fakes) kill(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.down[addr] = true
	for c := range f.conns {
		c.Close()
	}
}

// load returns a load of a workload on the nodes a and b, with values of 1 KiB.
func (f *fakes) load(tb testing.TB, name string, clients int, length time.Duration) Config {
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

// run makes a run on the fakes and waits until these have ended too.
func (f *fakes) run(t *testing.T, c Config) *Outcome {
	t.Helper()
	o, err := New(c).Do(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	f.wg.Wait()
	return o
}
