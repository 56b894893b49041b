package clients

import (
	"bytes"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// proxy injects faults between one client and the nodes. It has one endpoint for each node. The endpoint that the client uses
// first leads to the first node, and so on, so a scenario does not depend on how a client chooses among its endpoints.
type proxy struct {
	endpoints []string

	mu       sync.Mutex
	unused   []string // the URLs of the nodes to which no endpoint leads yet
	script   []fault  // the faults of the next requests
	fallback fault    // the fault of all requests after the script
	attempts []string // the attempt numbers of the requests since the last call of inject
	paths    []string // the methods and paths of those requests

	downloaded atomic.Int64 // the bytes in the bodies of their responses
}

// countingWriter counts the bytes of a response's body.
type countingWriter struct {
	http.ResponseWriter
	bytes *atomic.Int64
}

func (w countingWriter) Write(b []byte) (int, error) {
	w.bytes.Add(int64(len(b)))
	return w.ResponseWriter.Write(b)
}

func (w countingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// fault handles a request in place of the node.
type fault func(w http.ResponseWriter, r *http.Request, node http.Handler)

func noFault(w http.ResponseWriter, r *http.Request, node http.Handler) { node.ServeHTTP(w, r) }

func loseRequest(http.ResponseWriter, *http.Request, http.Handler) {
	panic(http.ErrAbortHandler) // This closes the connection.
}

func loseResponse(_ http.ResponseWriter, r *http.Request, node http.Handler) {
	node.ServeHTTP(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

// truncateResponse delivers half of the body as if that were a complete HTTP response.
func truncateResponse(w http.ResponseWriter, r *http.Request, node http.Handler) {
	response := httptest.NewRecorder()
	node.ServeHTTP(response, r)
	maps.Copy(w.Header(), response.Header())
	w.Header().Del("Content-Length")
	w.WriteHeader(response.Code)
	_, _ = w.Write(response.Body.Bytes()[:response.Body.Len()/2]) // A failure only truncates the body further.
}

// onWrites applies a fault to the requests that write, and passes on the others.
func onWrites(f fault) fault {
	return func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))

		isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
		isBatchOfReads := strings.HasSuffix(r.URL.Path, "/batch") && !bytes.Contains(body, []byte(`"request_id"`))
		if isRead || isBatchOfReads {
			node.ServeHTTP(w, r)
			return
		}
		f(w, r, node)
	}
}

// beforeFirstWrite delays the first write until interfere has returned.
func beforeFirstWrite(interfere func()) fault {
	once := sync.OnceFunc(interfere)
	return onWrites(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		once()
		node.ServeHTTP(w, r)
	})
}

func startProxy(t *testing.T, nodes ...string) *proxy {
	p := &proxy{unused: nodes, fallback: noFault}
	for range nodes {
		node := forwardTo(sync.OnceValue(p.takeNode))
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			p.nextFault(r)(countingWriter{w, &p.downloaded}, r, node)
		}))
		t.Cleanup(server.Close)
		p.endpoints = append(p.endpoints, server.URL)
	}
	return p
}

// forwardTo returns a handler that passes each request to a node.
func forwardTo(nodeAddr func() string) http.Handler {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = nodeAddr()
		},
		Transport:    &http.Transport{DisableKeepAlives: true, DisableCompression: true},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     log.New(io.Discard, "", 0),
	}
}

// takeNode returns the address of the next unused node.
func (p *proxy) takeNode() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	url := p.unused[0]
	p.unused = p.unused[1:]
	return strings.TrimPrefix(url, "http://")
}

// inject applies one fault to each of the next requests, and the last fault to all further requests.
func (p *proxy) inject(faults ...fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(faults) - 1
	p.script = faults[:last]
	p.fallback = faults[last]
	p.attempts = nil
	p.paths = nil
	p.downloaded.Store(0)
}

func (p *proxy) nextFault(r *http.Request) fault {
	if !strings.Contains(r.URL.Path, "/buckets") { // A client may probe its endpoints at any time.
		return noFault
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.attempts = append(p.attempts, r.Header.Get("X-Cartwheel-Attempt"))
	p.paths = append(p.paths, r.Method+" "+r.URL.Path)
	if len(p.script) == 0 {
		return p.fallback
	}
	next := p.script[0]
	p.script = p.script[1:]
	return next
}

// attemptNumbers returns the attempt numbers since the last call of inject, separated by spaces.
func (p *proxy) attemptNumbers() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.attempts, " ")
}

// requests returns the method and the path of each request since the last call of inject.
func (p *proxy) requests() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.paths)
}
