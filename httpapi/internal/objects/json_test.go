package objects_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/httpapi"
	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

const streamedValueBytes = 8 << 10 // larger values are streamed into JSON responses

const jsonKeyPath = KeyPath + "?format=json"

// wantDocument checks the HTTP status and the status in the document, and returns the document.
func wantDocument(t *testing.T, r *http.Response, httpStatus, status int) render.Result {
	t.Helper()
	var doc render.Result
	body := ReadText(t, r)
	err := json.Unmarshal([]byte(body), &doc)
	if err != nil || r.StatusCode != httpStatus || doc.Status != status || r.Header.Get("Content-Type") != "application/json" {
		t.Fatalf("got %d %v %.200q (%v), want HTTP status %d and status %d", r.StatusCode, r.Header, body, err, httpStatus, status)
	}
	return doc
}

func TestJSONReadEqualsBatchLine(t *testing.T) {
	for name, c := range map[string]struct {
		values []string
		has    string
	}{
		"missing":        {nil, `"status":404`},
		"empty":          {[]string{""}, `"value":""`},
		"text":           {[]string{`{"a":"<grün> & 1"}`}, `"value":"{\"a\":\"<grün> & 1\"}"`},
		"binary":         {[]string{"\xff\x00"}, `"base64":"/wA="`},
		"siblings":       {[]string{"a", "\xff"}, `"status":300`},
		"large":          {[]string{strings.Repeat("ü\n", 30_000)}, `"value":"ü\nü`},
		"large siblings": {[]string{strings.Repeat("\xff", 90_000), "b"}, `"value":"b"`},
	} {
		t.Run(name, func(t *testing.T) {
			a := NewCluster(t).NewAPI(t)
			for _, value := range c.values {
				Put(t, a, KeyPath, value, "X-Riak-Meta-Color", "blue")
			}
			line := ReadText(t, Do(a, "POST", "/buckets/b/batch", `{"op":"get","key":"k"}`, "Content-Type", "application/x-ndjson"))
			if !strings.Contains(line, c.has) || !json.Valid([]byte(line)) {
				t.Fatalf("the batch returned %.200q, which lacks %s", line, c.has)
			}
			for _, path := range []string{jsonKeyPath, "/riak/b/k?format=json", "/types/default" + jsonKeyPath} {
				WantResponse(t, Do(a, "GET", path, "", "Accept", "image/png"), 200, line)
			}
			WantResponse(t, Do(a, "HEAD", jsonKeyPath, ""), 200, "")
			if used := a.Router.ResponseBudget.Used(); used != 0 {
				t.Errorf("%d bytes of the response budget were not released", used)
			}
		})
	}
}

func TestJSONReadModifyWrite(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	write := func(value, context string) *http.Response {
		return Do(a, "PUT", jsonKeyPath+"&returnbody=true", value, "Content-Type", "text/plain", "X-Riak-Vclock", context)
	}
	wantDocument(t, write("a", ""), 200, 200)
	both := wantDocument(t, write("b", ""), 200, 300)
	one := wantDocument(t, Do(a, "GET", jsonKeyPath+"&vtag="+both.Siblings[1].VTag, ""), 200, 200)
	if *one.Value != *both.Siblings[1].Value || one.Context != both.Context {
		t.Errorf("vtag returned %+v of %+v", one, both)
	}
	wantDocument(t, Do(a, "GET", jsonKeyPath+"&resolve=lww", ""), 200, 200)
	if merged := wantDocument(t, write("ab", both.Context), 200, 200); *merged.Value != "ab" {
		t.Errorf("the merged value is %q", *merged.Value)
	}
	WantResponse(t, Do(a, "DELETE", jsonKeyPath, ""), 204, "")
	if gone := wantDocument(t, Do(a, "GET", jsonKeyPath, ""), 200, 404); !gone.Deleted || gone.Context == "" {
		t.Errorf("the document of a tombstone is %+v", gone)
	}
	r := Do(a, "POST", "/buckets/b/keys?returnbody=true&format=json", "v", "Content-Type", "text/plain")
	if created := wantDocument(t, r, 201, 200); r.Header.Get("Location") != "/buckets/b/keys/"+created.Key {
		t.Errorf("the key is %q, but the location is %q", created.Key, r.Header.Get("Location"))
	}
}

func TestJSONConditions(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	Put(t, a, KeyPath, "v")
	r := Do(a, "GET", jsonKeyPath, "")
	doc := wantDocument(t, r, 200, 200)
	if ETagOf(r) != "W/"+doc.ETag || r.Header.Get("Cache-Control") != "no-store" {
		t.Errorf("the headers are %v for the tag %s", r.Header, doc.ETag)
	}
	WantResponse(t, Do(a, "GET", jsonKeyPath, "", "If-None-Match", ETagOf(r)), 304, "")
	weak := Do(a, "PUT", KeyPath, "x", "Content-Type", "a/b", "If-Match", ETagOf(r))
	if weak.StatusCode != 412 || !strings.Contains(weak.Header.Get(WarningHeader), "weak ETag") {
		t.Errorf("a weak If-Match gives %d with the headers %v", weak.StatusCode, weak.Header)
	}
	Put(t, a, KeyPath, "w", "If-Match", doc.ETag)
	wantDocument(t, Do(a, "GET", jsonKeyPath, "", "If-None-Match", ETagOf(r)), 200, 200)
	wantDocument(t, Do(a, "GET", jsonKeyPath, "", "If-Match", doc.ETag), 412, 412)
	wantDocument(t, Do(a, "PUT", jsonKeyPath+"&returnbody=true", "x", "Content-Type", "a/b", "If-Match", doc.ETag), 412, 412)
}

func TestJSONErrors(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "v")
	wantDocument(t, Do(a, "GET", jsonKeyPath+"&r=x", ""), 400, 400)
	wantDocument(t, Do(a, "GET", jsonKeyPath+"&vtag=x", ""), 404, 404)
	wantDocument(t, Do(a, "GET", "/types/none"+jsonKeyPath, ""), 404, 404)
	wantDocument(t, Do(a, "PUT", jsonKeyPath+"&returnbody=true", "no content type"), 400, 400)
	c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{}, &quorum.UnsatisfiedError{Level: "R", Got: 1, Want: 2, Receipt: quorum.Receipt{Replicas: 1, N: 3}}
	}
	doc := wantDocument(t, Do(a, "GET", jsonKeyPath, ""), 503, 503)
	if doc.Key != "k" || doc.Error != "R-value unsatisfied: 1/2" || !strings.HasPrefix(doc.Receipt, "replicas=1 ") {
		t.Errorf("the document of a missed quorum is %+v", doc)
	}
}

// A write that loses against a concurrent delete has succeeded, so its document must not report an error.
func TestJSONWriteThatLostAgainstDelete(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "v")
	WantResponse(t, Do(a, "DELETE", KeyPath, ""), 204, "")
	var deleted vclock.Object
	for _, record := range c.Records {
		deleted = record.Object
	}
	c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{Object: deleted}, nil }
	doc := wantDocument(t, Do(a, "PUT", jsonKeyPath+"&returnbody=true", "v", "Content-Type", "a/b"), 200, 204)
	if doc.Error != "" || !doc.Deleted || doc.Context == "" {
		t.Errorf("the document is %+v", doc)
	}
}

func TestJSONRespectsTheResponseBudget(t *testing.T) {
	cl := NewCluster(t)
	a := cl.NewAPI(t)
	Put(t, a, KeyPath, string(bytes.Repeat([]byte("x"), 2*web.UncountedBytes)))
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxAnswers = web.UncountedBytes })
	wantDocument(t, Do(a, "GET", jsonKeyPath, ""), 503, 503)
}

// Warnings and streamed documents arrive on both HTTP paths, and do not leak into the connection's next response.
func TestWarningAndJSONOnBothHTTPPaths(t *testing.T) {
	for _, standard := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a, l := NewCluster(t).NewAPI(t), rawhttp.Listen()
			value := strings.Repeat("x", 3*streamedValueBytes)
			Put(t, a, KeyPath, value)
			rawhttp.Serve(t, httpserver.New(a, httpserver.Config{DisableFastPath: standard}), httpserver.NewListener(l, 0))
			conn := l.Dial()
			defer conn.Close()
			in := bufio.NewReader(conn)
			r, body := rawhttp.Exchange(t, conn, in, "GET "+jsonKeyPath+"&w=1 HTTP/1.1\r\nHost: x\r\n\r\n")
			r.Body = io.NopCloser(strings.NewReader(body))
			if doc := wantDocument(t, r, 200, 200); *doc.Value != value || !strings.Contains(r.Header.Get(WarningHeader), "did you mean r?") {
				t.Errorf("net/http only: %t: %d bytes, headers %v", standard, len(*doc.Value), r.Header)
			}
			if r, body = rawhttp.Exchange(t, conn, in, "GET "+KeyPath+" HTTP/1.1\r\nHost: x\r\n\r\n"); body != value || r.Header[WarningHeader] != nil {
				t.Errorf("net/http only: %t: the next response has %d bytes, headers %v", standard, len(body), r.Header)
			}
		})
	}
}
