//go:build unix

package nodebench

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/data/listing"
	"cartwheel/internal/tools/bench/load"
)

const (
	benchConns = 64
	benchKeys  = 2048
	benchBytes = 1024

	// generatorEnv makes the test binary run as a load generator. The generator is a separate
	// process, so that its CPU time does not count as the servers'.
	generatorEnv = "CARTWHEEL_TEST_GENERATOR"
)

func benchValue() []byte { return bytes.Repeat([]byte("0123456789abcdef"), benchBytes/16) }

func TestMain(m *testing.M) {
	if os.Getenv(generatorEnv) != "" {
		if err := runGenerator(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// generator controls the load generator process through its standard input and output.
type generator struct {
	in  io.WriteCloser
	out *bufio.Reader
}

func startGenerator(b *testing.B) *generator {
	exe, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), generatorEnv+"=1")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			b.Error(err)
		}
	})
	return &generator{in, bufio.NewReader(out)}
}

// failOrSkip fails a benchmark after a request has failed. A run with b.N == 1 only checks that the
// benchmark works, so it is skipped instead if the machine is overloaded.
func failOrSkip(b *testing.B, err error) {
	b.Helper()
	_, incomplete := errors.AsType[*listing.IncompleteError](err)
	if b.N == 1 && (incomplete || errors.Is(err, errBusy)) {
		b.Skipf("this machine is too busy: %v", err)
	}
	b.Fatal(err)
}

var errBusy = errors.New("the nodes are overloaded")

// run sends n requests for the benchKeys keys that start at first. The connections are spread over
// addrs.
func (g *generator) run(op string, addrs []string, first, n int) error {
	_, err := g.runTimed(op, addrs, first, benchKeys, n)
	return err
}

// runTimed sends n requests that cycle through the span keys that start at first, and returns their
// mean latency.
func (g *generator) runTimed(op string, addrs []string, first, span, n int) (mean time.Duration, err error) {
	return g.send(&loadJob{Op: op, Addrs: addrs, First: first, Span: span, N: n})
}

func (g *generator) send(o *loadJob) (mean time.Duration, err error) {
	if err := json.NewEncoder(g.in).Encode(o); err != nil {
		return 0, err
	}
	result, err := g.out.ReadString('\n')
	if err != nil {
		return 0, fmt.Errorf("generator: %w", err)
	}
	if strings.Contains(result, "503 Service Unavailable") {
		return 0, fmt.Errorf("%w: %s %s", errBusy, o.Op, strings.TrimSpace(result))
	}
	if _, err := fmt.Sscanf(result, "ok %d", &mean); err != nil {
		return 0, fmt.Errorf("generator: %s", strings.TrimSpace(result))
	}
	return mean, nil
}

// loadClient is the state of the load generator process.
type loadClient struct {
	conns    map[string][]*rawConn    // by comma-separated list of addresses
	lastUsed map[string]time.Time     // when the connections were last used
	routings map[string]*load.Routing // for ring-aware jobs
	mu       sync.Mutex
	contexts map[int]string // the contexts that reads have returned, by key
}

// runGenerator is the main loop of the load generator process. It reads one job per line, runs the
// job, and writes one line with the result.
func runGenerator(in io.Reader, out io.Writer) error {
	l := &loadClient{conns: map[string][]*rawConn{}, lastUsed: map[string]time.Time{}, contexts: map[int]string{},
		routings: map[string]*load.Routing{}}
	for lines := bufio.NewScanner(in); ; {
		if !lines.Scan() {
			return lines.Err()
		}
		var o loadJob
		if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
			return err
		}
		result := ""
		if err := l.runJob(&o); err != nil {
			result = err.Error()
		} else {
			result = fmt.Sprintf("ok %d", o.totalLatency.Load()/int64(max(1, o.N)))
		}
		if _, err := fmt.Fprintln(out, result); err != nil {
			return err
		}
	}
}

// loadJob describes a number of requests, which all connections share.
type loadJob struct {
	Op             string // a key of benchRequests
	Addrs          []string
	First, Span, N int
	Random         bool // whether keys are chosen at random instead of in sequence
	Buckets        int  // if not 0, the number of buckets that the keys are spread over
	Conns          int  // total connections; each client rotates through its share
	Clients        int  // concurrent requests; 0 means benchConns
	RingAware      bool // whether each request goes to an owner; only for PUT and GET of random keys

	next         atomic.Int64
	totalLatency atomic.Int64 // total latency of all requests, in nanoseconds
}

func (l *loadClient) runJob(o *loadJob) error {
	to := strings.Join(o.Addrs, ",")
	if o.RingAware {
		return l.runRingAware(o, to)
	}
	if time.Since(l.lastUsed[to]) > time.Minute { // Nodes close idle connections.
		l.closeConns(to)
	}
	defer func() { l.lastUsed[to] = time.Now() }()
	conns, clients := l.conns[to], cmp.Or(o.Clients, benchConns)
	for len(conns) < max(clients, o.Conns) {
		addr, secure := strings.CutPrefix(o.Addrs[len(conns)%len(o.Addrs)], "https://")
		nc, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		if secure {
			nc = tls.Client(nc, &tls.Config{InsecureSkipVerify: true}) // These are the benchmark's own nodes.
		}
		conns = append(conns, &rawConn{Conn: nc, r: bufio.NewReaderSize(nc, 8<<10), load: l})
	}
	l.conns[to] = conns
	errs := make(chan error, clients)
	for i := range clients {
		go func() { errs <- sendRequests(o, conns[i*len(conns)/clients:(i+1)*len(conns)/clients]) }()
	}
	var failed error
	for range clients {
		if err := <-errs; failed == nil {
			failed = err
		}
	}
	if failed != nil { // The connections may hold unread responses.
		l.closeConns(to)
	}
	return failed
}

// runRingAware runs a job with the ring-aware client of "cartwheel bench".
func (l *loadClient) runRingAware(o *loadJob, to string) error {
	ctx, kind := context.Background(), benchRequests[o.Op]
	access := load.Access{Targets: o.Addrs, Bucket: kind.bucket, N: 3, Timeout: time.Minute}
	if l.routings[to] == nil {
		api, err := client.New(client.Config{Endpoints: o.Addrs})
		if err != nil {
			return err
		}
		defer api.Close()
		routes, err := api.Routes(ctx)
		if err != nil {
			return err
		}
		l.routings[to] = access.NewRouting(ctx, routes)
	}
	if access.Routing = l.routings[to]; len(access.Routing.Reachable()) != len(o.Addrs) {
		return errors.New("not all members are reachable")
	}
	errs := make([]error, cmp.Or(o.Clients, benchConns))
	var clients sync.WaitGroup
	for i := range errs {
		clients.Go(func() {
			c := access.Client(i)
			defer c.Close()
			for errs[i] == nil && int(o.next.Add(1)) <= o.N {
				if key := fmt.Sprintf("key-%09d", o.First+rand.IntN(o.Span)); kind.method == "PUT" {
					errs[i] = c.Put(ctx, key, benchBody, nil)
				} else {
					_, _, errs[i] = c.Get(ctx, key)
				}
			}
		})
	}
	clients.Wait()
	if err := cmp.Or(errs...); err != load.StatusError(503) {
		return err
	}
	return errors.New("503 Service Unavailable")
}

func (l *loadClient) closeConns(to string) {
	for _, c := range l.conns[to] {
		c.Close()
	}
	delete(l.conns, to)
}

// benchRequest is one kind of request.
type benchRequest struct {
	method, prefix, bucket, query, header string
	size                                  int // size of a PUT's value; 0 means benchBytes

	want    string // expected status
	minBody int    // expected size of the response body, in bytes
	maxBody int

	savesContext, sendsContext bool // whether to save the response's context, and whether to send the saved one
}

const (
	accept      = "Accept: multipart/mixed, */*;q=0.5\r\n"
	benchParts  = benchSiblings * benchBytes
	partHeaders = 400 // maximum size of the headers of one sibling
)

// benchRequests holds the kinds of requests, by name. The bucket "many" keeps siblings.
var benchRequests = map[string]benchRequest{
	"PUT":  {method: "PUT", bucket: "bench", want: "204"},
	"GET":  {method: "GET", bucket: "bench", want: "200", minBody: benchBytes, maxBody: benchBytes},
	"GET1": {method: "GET", bucket: "bench", query: "?r=1", want: "200", minBody: benchBytes, maxBody: benchBytes},

	"PUT100": {method: "PUT", bucket: "bench", size: 100, want: "204"},
	"GET100": {method: "GET", bucket: "bench", want: "200", minBody: 100, maxBody: 100},

	"PUT100KB": {method: "PUT", bucket: "bench", size: 100_000, want: "204"},
	"GET100KB": {method: "GET", bucket: "bench", want: "200", minBody: 100_000, maxBody: 100_000},
	"PUT1MB":   {method: "PUT", bucket: "bench", size: 1_000_000, want: "204"},
	"GET1MB":   {method: "GET", bucket: "bench", want: "200", minBody: 1_000_000, maxBody: 1_000_000},

	"ADD":      {method: "PUT", bucket: "many", want: "204"},
	"PLAIN":    {method: "GET", bucket: "many", query: "?r=2", header: accept, want: "200", minBody: benchBytes, maxBody: benchBytes, savesContext: true},
	"SIBLINGS": {method: "GET", bucket: "many", query: "?r=2", header: accept, want: "300", minBody: benchParts, maxBody: benchParts + benchSiblings*partHeaders, savesContext: true},
	"RESOLVE":  {method: "PUT", bucket: "many", query: "?w=2", want: "204", sendsContext: true},

	"V1GET":     {method: "GET", prefix: "/v1", bucket: "many", query: "?r=2", header: accept, want: "200", minBody: benchBytes, maxBody: benchBytes},
	"V1RESOLVE": {method: "PUT", prefix: "/v1", bucket: "many", want: "204", sendsContext: true},
	"V1REPLACE": {method: "PUT", prefix: "/v1", bucket: "many", want: "204"},
}

// append appends the request for a key.
func (r benchRequest) append(b []byte, key int, context string) []byte {
	b = fmt.Appendf(b, "%s %s/buckets/%s/keys/key-%09d%s HTTP/1.1\r\nHost: a\r\n%s", r.method, r.prefix, r.bucket, key, r.query, r.header)
	if r.sendsContext {
		b = fmt.Appendf(b, "X-Riak-Vclock: %s\r\n", context)
	}
	if r.method == "PUT" {
		body := benchBody
		if r.size > benchBytes {
			body = largeBenchBody()
		}
		body = body[:cmp.Or(r.size, benchBytes)]
		b = fmt.Appendf(b, "Content-Type: application/octet-stream\r\nContent-Length: %d\r\n\r\n", len(body))
		return append(b, body...)
	}
	return append(b, "\r\n"...)
}

var benchBody = benchValue()

// largeBenchBody returns 1 MB of random bytes, which storage cannot compress.
var largeBenchBody = sync.OnceValue(func() []byte {
	b := make([]byte, 1_000_000)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
})

// rawConn is a minimal HTTP client connection.
type rawConn struct {
	net.Conn
	r    *bufio.Reader
	load *loadClient
}

// sendRequests sends requests over conns until the job has none left.
func sendRequests(o *loadJob, conns []*rawConn) error {
	kind := benchRequests[o.Op]
	var request []byte
	for turn := rand.IntN(len(conns)); ; turn++ {
		i := int(o.next.Add(1)) - 1
		if i >= o.N {
			return nil
		}
		if o.Random {
			i = rand.IntN(o.Span)
		}
		c, key, context := conns[turn%len(conns)], o.First+i%o.Span, ""
		if o.Buckets > 0 {
			kind.bucket = "bench" + strconv.Itoa(key%o.Buckets)
		}
		if kind.sendsContext {
			if context = c.load.context(key, ""); context == "" {
				return fmt.Errorf("key %d has no context: it was not read before", key)
			}
		}
		request = kind.append(request[:0], key, context)
		start := time.Now()
		if _, err := c.Write(request); err != nil {
			return err
		}
		received, err := c.readResponse(kind)
		if err != nil {
			return err
		}
		o.totalLatency.Add(int64(time.Since(start)))
		if kind.savesContext {
			c.load.context(key, received)
		}
	}
}

// context returns the saved context of a key. A non-empty update replaces the saved context first.
func (l *loadClient) context(key int, update string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if update != "" {
		l.contexts[key] = update
	}
	return l.contexts[key]
}

// readResponse reads one response, and checks its status and length. It returns the context if r
// saves contexts.
func (c *rawConn) readResponse(r benchRequest) (context string, err error) {
	line, err := c.r.ReadSlice('\n')
	if err != nil {
		return "", err
	}
	if len(line) < 12 || string(line[9:12]) != r.want {
		return "", fmt.Errorf("response %q, want status %s", line, r.want)
	}
	size := 0
	for {
		line, err := c.r.ReadSlice('\n')
		if err != nil {
			return "", err
		}
		if len(line) <= 2 {
			break
		}
		if rest, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			if size, err = strconv.Atoi(string(bytes.TrimSpace(rest))); err != nil {
				return "", err
			}
		}
		if rest, ok := bytes.CutPrefix(line, []byte("X-Riak-Vclock: ")); ok && r.savesContext {
			context = string(bytes.TrimSpace(rest))
		}
	}
	if size < r.minBody || size > r.maxBody {
		return "", fmt.Errorf("a body of %d bytes, want %d to %d", size, r.minBody, r.maxBody)
	}
	_, err = c.r.Discard(size)
	return context, err
}
