package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/httpserver"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/rawhttp"
)

func TestCacheHeadersOfAllRoutes(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		for _, mode := range longtest.SampleOf([]auth.Mode{auth.Require}, auth.Off, auth.Observe) {
			for _, fastPath := range []bool{true, false} {
				t.Run(fmt.Sprintf("auth=%v,fast=%v", mode, fastPath), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						w := startCacheWalk(t, prefix, mode, fastPath)
						w.visitAllRoutes()
						w.checkCoverage(fastPath)
					})
				})
			}
		}
	})
}

// cacheWalk sends requests through a real HTTP server, and checks the Cache-Control of each response.
type cacheWalk struct {
	t        *testing.T
	prefix   string
	mode     auth.Mode
	node     *AuthServer
	server   *httpserver.Server
	listener *rawhttp.Listener

	statuses     map[int]bool
	usedFastPath bool
}

// cacheCase is a variation of the request for a route.
type cacheCase struct {
	bucketType, key, query, header string
}

// keysOrLists matches the paths whose responses differ between the cases.
var keysOrLists = regexp.MustCompile(`(\{key\}|/keys|/buckets)$|^/riak`)

var cacheCases = []cacheCase{
	{bucketType: "t", key: "value"},
	{bucketType: "t", key: "siblings"},
	{bucketType: "t", key: "missing"},
	{bucketType: "t", key: "value", header: "If-None-Match: *\r\n"},
	{bucketType: "t", key: "value", header: "If-Match: \"other\"\r\n"},
	{bucketType: "t", key: "value", header: "X-Cartwheel-Session: new\r\n"},
	{bucketType: "t", key: "value", query: "?format=json"},
	{bucketType: "t", key: "missing", query: "?format=json"},
	{bucketType: "t", key: "value", query: "?r=invalid"},
	{bucketType: "t", key: "value", query: "?keys=true&buckets=true"},
	{bucketType: "t", key: "value", query: "?keys=stream"},
	{bucketType: "counters", key: "counter"},
	{bucketType: "counters", key: "missing"},
}

func startCacheWalk(t *testing.T, prefix string, mode auth.Mode, fastPath bool) *cacheWalk {
	node := NewAuthServer(t, mode, 0)
	for _, bucket := range []string{"/buckets/b", "/types/t/buckets/b"} {
		for i, key := range []string{"value", "siblings", "siblings"} {
			WantResponse(t, node.DoAs("admin", "PUT", bucket+"/keys/"+key, fmt.Sprint(i), "Content-Type", "text/plain"), 204, "")
		}
	}
	for _, counter := range []string{"/v1/buckets/b/counters/counter", "/v1/types/counters/buckets/b/datatypes/counter"} {
		WantResponse(t, node.DoAs("admin", "POST", counter, "1"), 204, "")
	}

	w := &cacheWalk{t: t, prefix: prefix, mode: mode, node: node, listener: rawhttp.Listen(), statuses: map[int]bool{}}
	w.server = httpserver.New(node, httpserver.Config{DisableFastPath: !fastPath})
	rawhttp.Serve(t, w.server, httpserver.NewListener(w.listener, 100))
	return w
}

// visitAllRoutes also sends the methods that a path lacks. Reads come first, because writes change the data.
func (w *cacheWalk) visitAllRoutes() {
	paths := append(slices.Sorted(maps.Keys(w.node.API.Router.Routes())), "/unknown")
	for _, method := range []string{"GET", "HEAD", "POST", "PUT", "DELETE"} {
		for _, path := range paths {
			cases := cacheCases
			if method != "GET" || !keysOrLists.MatchString(path) {
				cases = cases[:1]
			}

			for _, c := range cases {
				w.visit(method, path, c, "")
				w.visit(method, path, c, "Authorization: Bearer "+w.node.Secrets["admin"]+"\r\n")
			}
		}
	}
}

func (w *cacheWalk) visit(method, path string, c cacheCase, credentials string) {
	variables := strings.NewReplacer("{type}", c.bucketType, "{bucket}", "b", "{key}", c.key, "{file}", "app.js",
		"{profile}", "threadcreate", "{field}", "$key", "{term}", "value", "{from}", "a", "{to}", "z")
	target := w.prefix + variables.Replace(path) + c.query
	r := w.send(method, target, c.header+credentials)
	w.statuses[r.StatusCode] = true

	allowed := []string{"private, no-cache", "no-store", "no-store, no-transform"}
	if w.mode == auth.Off || strings.HasPrefix(path, "/ui") { // The console's files need no token.
		allowed = append(allowed, "no-cache")
	}

	if got := strings.Join(r.Header["Cache-Control"], "; "); !slices.Contains(allowed, got) {
		w.t.Errorf("%s %s with %q returns %d with Cache-Control %q, want one of %q", method, target, c.header, r.StatusCode, got, allowed)
	}
}

// send uses a new connection, because a connection that has left the fast path does not return to it.
func (w *cacheWalk) send(method, target, headers string) *http.Response {
	conn := w.listener.Dial()
	defer conn.Close()

	rest := "\r\n"
	if method == "POST" || method == "PUT" {
		rest = "Content-Type: application/json\r\nContent-Length: 12\r\n\r\n" + `{"props":{}}`
	}
	if _, err := io.WriteString(conn, method+" "+target+" HTTP/1.1\r\nHost: x\r\n"+headers+rest); err != nil {
		w.t.Fatalf("%s %s: %v", method, target, err)
	}

	r, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: method})
	if err != nil {
		w.t.Fatalf("%s %s: %v", method, target, err)
	}
	synctest.Wait()
	w.usedFastPath = w.usedFastPath || w.server.FastPathConns() > 0
	return r
}

func (w *cacheWalk) checkCoverage(fastPath bool) {
	siblings := map[string]int{"": 300, "/v1": 409}[w.prefix]
	wanted := []int{200, 201, 204, siblings, 304, 400, 404, 405, 412}
	if w.mode == auth.Require {
		wanted = append(wanted, 401)
	}

	for _, status := range wanted {
		if !w.statuses[status] {
			w.t.Errorf("no response had the status %d", status)
		}
	}
	if w.usedFastPath != fastPath {
		w.t.Errorf("the use of the fast path is %v, want %v", w.usedFastPath, fastPath)
	}
}
