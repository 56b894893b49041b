package cli

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// holdProxy forwards the requests of one program at a time to a node, and hands a chosen request to the test instead.
type holdProxy struct {
	url       string
	node      *httputil.ReverseProxy
	countdown atomic.Int64 // The request for a key that brings this number to 0 is held.
	held      chan *heldRequest
}

// heldRequest is a request that has not reached the node. The test can deliver it even after its sender has died.
type heldRequest struct {
	node     http.Handler
	request  *http.Request
	response chan *httptest.ResponseRecorder // takes the one response that the sender gets
}

func startHoldProxy(t *testing.T, nodeAddr string) *holdProxy {
	t.Helper()
	listener, err := net.Listen("tcp", e2e.Addr(lab.AllocatePorts(t, 0)))
	if err != nil {
		t.Fatal(err)
	}
	p := &holdProxy{
		url:  "http://" + listener.Addr().String(),
		node: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: nodeAddr}),
		held: make(chan *heldRequest, 1),
	}
	p.node.Transport = lab.HTTP.Transport
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: p}}
	server.Start()
	t.Cleanup(server.Close)
	return p
}

func (p *holdProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	request := r.Clone(context.Background())
	request.Body = io.NopCloser(bytes.NewReader(body))
	if !strings.Contains(r.URL.Path, "/keys/") || p.countdown.Add(-1) != 0 {
		p.node.ServeHTTP(w, request)
		return
	}
	held := &heldRequest{node: p.node, request: request, response: make(chan *httptest.ResponseRecorder, 1)}
	p.held <- held
	select {
	case response := <-held.response:
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w) // The sender reports an incomplete response.
	case <-r.Context().Done():
	}
}

// deliver sends the request to the node, and returns the response without passing it to the sender.
func (h *heldRequest) deliver(t *testing.T) *httptest.ResponseRecorder {
	t.Helper()
	response := httptest.NewRecorder()
	h.node.ServeHTTP(response, h.request)
	if response.Code == http.StatusBadGateway {
		t.Fatalf("%s %s did not reach the node", h.request.Method, h.request.URL)
	}
	return response
}

// reportUnknownOutcome fails the request with a response that the client does not retry.
func (h *heldRequest) reportUnknownOutcome() {
	response := httptest.NewRecorder()
	response.Header().Set("X-Cartwheel-Outcome", "unknown")
	response.WriteHeader(http.StatusConflict)
	h.response <- response
}
