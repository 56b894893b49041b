package clients

import (
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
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
}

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

func startProxy(t *testing.T, nodes ...string) *proxy {
	p := &proxy{unused: nodes, fallback: noFault}
	for range nodes {
		node := forwardTo(sync.OnceValue(p.takeNode))
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.nextFault(r)(w, r, node) }))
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
}

func (p *proxy) nextFault(r *http.Request) fault {
	if !strings.Contains(r.URL.Path, "/buckets/") { // A client may probe its endpoints at any time.
		return noFault
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.attempts = append(p.attempts, r.Header.Get("X-Cartwheel-Attempt"))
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
