package recipes

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
)

// fault is one way in which a request fails.
type fault struct {
	name        string
	status      int // 0 closes the connection
	body        string
	reachesNode bool
}

var missedQuorum = missedQuorumWith("replicas=3 primaries=1 fallbacks=2 durable=0 n=3")

func missedQuorumWith(receipt string) fault {
	body := fmt.Sprintf(`{"status":503,"code":"quorum_not_reached","error":"too few replicas","receipt":%q}`, receipt)
	return fault{name: "503", status: 503, body: body}
}

var faults = []fault{
	{name: "closed connection"},
	{name: "broken response", reachesNode: true},
	{name: "502", status: 502, body: "<html><body>502 Bad Gateway</body></html>"},
	missedQuorum,
	{name: "empty 404", status: 404},
	{name: "empty 200", status: 200, reachesNode: true},
}

// request is what the gateway records about one request.
type request struct {
	method, target string
	hasFault       bool
	isAccepted     bool // whether the node has returned a 2xx status
}

func (r request) isRead() bool { return r.method == http.MethodGet || r.method == http.MethodHead }

// gateway is a proxy that can fail one request. It gives its clients buckets of their own, so that
// every run of a recipe starts without data. It handles one request at a time.
type gateway struct {
	url     string
	forward *httputil.ReverseProxy

	mu        sync.Mutex
	requests  []request
	failIndex int
	fault     fault
}

const noRequest = -1

var (
	gatewayCount atomic.Int64
	// A Location header already has the bucket's new name.
	bucketPrefix = regexp.MustCompile(`/buckets/(run\d+-)?`)
)

func startGateway(t *testing.T, nodeAddr string) *gateway {
	t.Helper()
	ownPrefix := fmt.Sprintf("/buckets/run%d-", gatewayCount.Add(1))
	rewrite := func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: nodeAddr})
		r.Out.URL.Path = bucketPrefix.ReplaceAllString(r.Out.URL.Path, ownPrefix)
	}

	g := &gateway{failIndex: noRequest}
	g.forward = &httputil.ReverseProxy{Rewrite: rewrite, Transport: lab.HTTP.Transport}
	server := httptest.NewServer(g)
	t.Cleanup(server.Close)
	g.url = server.URL

	return g
}

// reset forgets the recorded requests, and chooses which of the next requests fails.
func (g *gateway) reset(failIndex int, f fault) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.requests, g.failIndex, g.fault = nil, failIndex, f
}

func (g *gateway) recorded() []request {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.requests)
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	defer g.mu.Unlock()

	record := request{method: r.Method, target: r.RequestURI, hasFault: len(g.requests) == g.failIndex}
	response := httptest.NewRecorder()
	if !record.hasFault || g.fault.reachesNode {
		g.forward.ServeHTTP(response, r)
		record.isAccepted = response.Code/100 == 2
	}
	g.requests = append(g.requests, record)

	body := response.Body.String()
	switch {
	case !record.hasFault:
		maps.Copy(w.Header(), response.Header())
		respond(w, response.Code, body)
	case g.fault.status != 0:
		respond(w, g.fault.status, g.fault.body)
	case body != "":
		// The server closes the connection after a body that is shorter than announced.
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		respond(w, response.Code, body[:len(body)/2])
	default:
		panic(http.ErrAbortHandler)
	}
}

func respond(w http.ResponseWriter, status int, body string) {
	w.WriteHeader(status)
	_, _ = w.Write([]byte(body)) // "curl -f" may close the connection after the status.
}

// forEachFault runs a subtest for each request and each fault.
func forEachFault(t *testing.T, requests []request, test func(t *testing.T, index int, f fault)) {
	t.Helper()
	if len(requests) == 0 {
		t.Fatal("no request has reached the gateway")
	}

	for index, r := range requests {
		for _, f := range faults {
			name := fmt.Sprintf("request %d %s gets %s", index+1, r.method, f.name)
			t.Run(name, func(t *testing.T) { test(t, index, f) })
		}
	}
}
