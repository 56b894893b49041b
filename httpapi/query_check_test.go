package httpapi

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/web"
	"cartwheel/internal/testkit/rawhttp"
)

// doRequest sends a request such as "GET /buckets" with a body that suits its route.
func doRequest(a *API, request string, headers ...string) *http.Response {
	method, target, _ := strings.Cut(request, " ")
	body, contentType := `{"props":{}}`, "application/json"
	if strings.Contains(target, "/batch") {
		body, contentType = `{"op":"get","key":"k"}`, "application/x-ndjson"
	}
	return do(a, method, target, body, append(headers, "Content-Type", contentType)...)
}

func TestQueryWarnings(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	for request, want := range map[string]string{
		"PUT " + keyPath + "?W=3":                    `"W" is not a parameter and was ignored; did you mean w?`,
		"GET " + keyPath + "?W=3":                    `did you mean r?`,
		"GET " + keyPath + "?consistancy=strict":     `did you mean consistency?`,
		"GET " + keyPath + "?sloppy=false":           `did you mean sloppy_quorum?`,
		"GET " + keyPath + "?colour=red&r=x":         `"colour" is not a parameter and was ignored.`,
		"PUT " + keyPath + "?ttl=1":                  `X-Cartwheel-Expires`,
		"PUT /riak/b/k?return-body=true":             `did you mean returnbody?`,
		"HEAD " + keyPath + "?w=3":                   `"w" has no effect on a read; did you mean r?`,
		"PUT " + keyPath + "?r=3":                    `"r" has no effect on an unconditional write`,
		"PUT " + keyPath + "?rw=1":                   `"rw" has no effect on a write.`,
		"PUT " + keyPath + "?w=1&w=3":                `"w" is given more than once`,
		"PUT " + keyPath + "?returnbody=ture":        `did you mean returnbody=true?`,
		"PUT " + keyPath + "?format=json":            `"format" has no effect on a write without returnbody=true.`,
		"PUT " + keyPath + "?resolve=lww":            `"resolve" has no effect on a write without returnbody=true.`,
		"GET " + keyPath + "?format=xml":             `The format "xml" is unknown`,
		"DELETE " + keyPath + "?returnbody=true":     `"returnbody" has no effect on a delete.`,
		"DELETE " + keyPath + "?rw=1&w=2":            `"rw" has no effect when r or w is given.`,
		"POST /buckets/b/keys?vtag=x":                `"vtag" has no effect on a write.`,
		"POST /buckets/b/batch?PW=2":                 `did you mean pw?`,
		"GET /buckets":                               `add buckets=true`,
		"GET /riak":                                  `add buckets=true`,
		"GET /types/default/buckets?keys=true":       `"keys" has no effect on a list of buckets. No buckets were listed`,
		"GET /buckets/b/keys":                        `add keys=true`,
		"GET /riak/b?prefix=a":                       `add keys=true`,
		"GET /buckets/b/keys?keys=true&limt=1":       `did you mean limit?`,
		"PUT /buckets/b/props?w=1":                   `send it in the JSON body`,
		"GET /types?limit=1":                         `"limit" has no effect`,
		"GET /cluster/explain?bucket=b&Key=k":        `did you mean key?`,
		"GET " + keyPath + "?%0d%0aSet-Cookie:%ff=1": `"\r\nSet-Cookie:\xff" is not`,
	} {
		for range 3 { // A repeated query comes from the cache.
			if got := doRequest(a, request).Header.Get(warningHeader); strings.Count(got, want) != 1 {
				t.Errorf("%s: the warning is %q, want %q in it once", request, got, want)
			}
		}
	}
}

func TestQueriesWithoutWarning(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	for _, request := range []string{
		"GET " + keyPath + "?r=1&pr=1&basic_quorum=true&notfound_ok=false&timeout=5000",
		"GET " + keyPath + "?%72=1&&w=default&returnbody=false&_=17&format=json",
		"PUT " + keyPath + "?w=3&dw=quorum&pw=one&sync_on_write=all&asis=false&returnbody=",
		"PUT " + keyPath + "?returnbody=True&resolve=lww&format=json",
		"DELETE " + keyPath + "?rw=default&r=default&w=default&dw=default&pr=default&pw=default",
		"GET /buckets?buckets=stream&timeout=5000",
		"GET /buckets?buckets=false",
		"GET /buckets/b/keys?keys=stream&props=false&chunked=true",
		"GET /buckets/b/props?props=true&keys=false",
		"PUT /buckets/b/props?timeout=5000",
		"GET /riak/b",
		"GET /riak/b?props=true&keys=false",
		"GET /ping?anything=1",
	} {
		if got := doRequest(a, request).Header.Get(warningHeader); got != "" {
			t.Errorf("%s: unexpected warning %q", request, got)
		}
	}
	if got := doRequest(a, "PUT "+keyPath+"?r=3", "If-None-Match", "*").Header.Get(warningHeader); strings.Contains(got, `"r"`) {
		t.Errorf("a conditional write uses r, but the warning is %q", got)
	}
}

// Every query parameter that openapi.yaml documents for a route is in the rules of the route.
//
//test:heavy
func TestQueryRulesHaveDocumentedParameters(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	routes := a.router.Routes()
	for path, item := range describedAPI(t, a).Paths.Map() {
		for method, operation := range item.Operations() {
			act := routes[path][method]
			if act.Query == nil && (act.Op == web.OpProps || act.Op == web.OpList) && method != http.MethodDelete {
				t.Errorf("%s %s has no rules", method, path)
			}
			for _, name := range parameterNames(operation.Parameters, "query") {
				if act.Query != nil && !slices.Contains(act.Query.Names, name) {
					t.Errorf("%s %s warns about its parameter %s", method, path, name)
				}
			}
		}
	}
}

func TestWarningIsBoundedAndPrintable(t *testing.T) {
	var query strings.Builder
	for i := range 200 {
		fmt.Fprintf(&query, "%d%s=1&", i, url.QueryEscape(strings.Repeat("\xff\n", 100)))
	}
	got := do(newFakeCluster(t).newAPI(t), "GET", keyPath+"?"+query.String(), "").Header.Get(warningHeader)
	if got == "" || len(got) > maxWarningBytes || strings.ContainsFunc(got, func(r rune) bool { return r < ' ' || r > '~' }) {
		t.Errorf("the warning has %d bytes: %.2000q", len(got), got)
	}
	c := &web.Context{ResponseWriter: &nopWriter{header: http.Header{}}}
	for range 100 {
		c.Warn("This is a sentence.")
	}
	if n := len(c.Header().Get(warningHeader)); n > maxWarningBytes {
		t.Errorf("the warning has %d bytes", n)
	}
}

// Warnings and streamed documents arrive on both HTTP paths, and do not leak into the connection's next response.
func TestWarningAndJSONOnBothHTTPPaths(t *testing.T) {
	for _, standard := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a, l := newFakeCluster(t).newAPI(t), rawhttp.Listen()
			value := strings.Repeat("x", 3*streamedValueBytes)
			put(t, a, keyPath, value)
			rawhttp.Serve(t, httpserver.New(a, httpserver.Config{DisableFastPath: standard}), httpserver.NewListener(l, 0))
			conn := l.Dial()
			defer conn.Close()
			in := bufio.NewReader(conn)
			r, body := exchangeRaw(t, conn, in, "GET "+jsonKeyPath+"&R=1 HTTP/1.1\r\nHost: x\r\n\r\n")
			r.Body = io.NopCloser(strings.NewReader(body))
			if doc := wantDocument(t, r, 200, 200); *doc.Value != value || !strings.Contains(r.Header.Get(warningHeader), "did you mean r?") {
				t.Errorf("net/http only: %t: %d bytes, headers %v", standard, len(*doc.Value), r.Header)
			}
			if r, body = exchangeRaw(t, conn, in, "GET "+keyPath+" HTTP/1.1\r\nHost: x\r\n\r\n"); body != value || r.Header[warningHeader] != nil {
				t.Errorf("net/http only: %t: the next response has %d bytes, headers %v", standard, len(body), r.Header)
			}
		})
	}
}
