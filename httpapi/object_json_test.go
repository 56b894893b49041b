package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

const jsonKeyPath = keyPath + "?format=json"

// wantDocument checks the HTTP status and the status in the document, and returns the document.
func wantDocument(t *testing.T, r *http.Response, httpStatus, status int) render.Result {
	t.Helper()
	var doc render.Result
	body := readText(t, r)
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
			a := newFakeCluster(t).newAPI(t)
			for _, value := range c.values {
				put(t, a, keyPath, value, "X-Riak-Meta-Color", "blue")
			}
			line := readText(t, do(a, "POST", "/buckets/b/batch", `{"op":"get","key":"k"}`, "Content-Type", "application/x-ndjson"))
			if !strings.Contains(line, c.has) || !json.Valid([]byte(line)) {
				t.Fatalf("the batch returned %.200q, which lacks %s", line, c.has)
			}
			for _, path := range []string{jsonKeyPath, "/riak/b/k?format=json", "/types/default" + jsonKeyPath} {
				wantResponse(t, do(a, "GET", path, "", "Accept", "image/png"), 200, line)
			}
			wantResponse(t, do(a, "HEAD", jsonKeyPath, ""), 200, "")
			if used := a.router.ResponseBudget.Used(); used != 0 {
				t.Errorf("%d bytes of the response budget were not released", used)
			}
		})
	}
}

func TestJSONReadModifyWrite(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	write := func(value, context string) *http.Response {
		return do(a, "PUT", jsonKeyPath+"&returnbody=true", value, "Content-Type", "text/plain", "X-Riak-Vclock", context)
	}
	wantDocument(t, write("a", ""), 200, 200)
	both := wantDocument(t, write("b", ""), 200, 300)
	one := wantDocument(t, do(a, "GET", jsonKeyPath+"&vtag="+both.Siblings[1].VTag, ""), 200, 200)
	if *one.Value != *both.Siblings[1].Value || one.Context != both.Context {
		t.Errorf("vtag returned %+v of %+v", one, both)
	}
	wantDocument(t, do(a, "GET", jsonKeyPath+"&resolve=lww", ""), 200, 200)
	if merged := wantDocument(t, write("ab", both.Context), 200, 200); *merged.Value != "ab" {
		t.Errorf("the merged value is %q", *merged.Value)
	}
	wantResponse(t, do(a, "DELETE", jsonKeyPath, ""), 204, "")
	if gone := wantDocument(t, do(a, "GET", jsonKeyPath, ""), 200, 404); !gone.Deleted || gone.Context == "" {
		t.Errorf("the document of a tombstone is %+v", gone)
	}
	r := do(a, "POST", "/buckets/b/keys?returnbody=true&format=json", "v", "Content-Type", "text/plain")
	if created := wantDocument(t, r, 201, 200); r.Header.Get("Location") != "/buckets/b/keys/"+created.Key {
		t.Errorf("the key is %q, but the location is %q", created.Key, r.Header.Get("Location"))
	}
}

func TestJSONConditions(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	put(t, a, keyPath, "v")
	r := do(a, "GET", jsonKeyPath, "")
	doc := wantDocument(t, r, 200, 200)
	if etagOf(r) != "W/"+doc.ETag || r.Header.Get("Cache-Control") != "no-cache" {
		t.Errorf("the headers are %v for the tag %s", r.Header, doc.ETag)
	}
	wantResponse(t, do(a, "GET", jsonKeyPath, "", "If-None-Match", etagOf(r)), 304, "")
	weak := do(a, "PUT", keyPath, "x", "Content-Type", "a/b", "If-Match", etagOf(r))
	if weak.StatusCode != 412 || !strings.Contains(weak.Header.Get(warningHeader), "weak ETag") {
		t.Errorf("a weak If-Match gives %d with the headers %v", weak.StatusCode, weak.Header)
	}
	put(t, a, keyPath, "w", "If-Match", doc.ETag)
	wantDocument(t, do(a, "GET", jsonKeyPath, "", "If-None-Match", etagOf(r)), 200, 200)
	wantDocument(t, do(a, "GET", jsonKeyPath, "", "If-Match", doc.ETag), 412, 412)
	wantDocument(t, do(a, "PUT", jsonKeyPath+"&returnbody=true", "x", "Content-Type", "a/b", "If-Match", doc.ETag), 412, 412)
}

func TestJSONErrors(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	put(t, a, keyPath, "v")
	wantDocument(t, do(a, "GET", jsonKeyPath+"&r=x", ""), 400, 400)
	wantDocument(t, do(a, "GET", jsonKeyPath+"&vtag=x", ""), 404, 404)
	wantDocument(t, do(a, "GET", "/types/none"+jsonKeyPath, ""), 404, 404)
	wantDocument(t, do(a, "PUT", jsonKeyPath+"&returnbody=true", "no content type"), 400, 400)
	c.get = func(quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{}, &quorum.UnsatisfiedError{Level: "R", Got: 1, Want: 2, Receipt: quorum.Receipt{Replicas: 1, N: 3}}
	}
	doc := wantDocument(t, do(a, "GET", jsonKeyPath, ""), 503, 503)
	if doc.Key != "k" || doc.Error != "R-value unsatisfied: 1/2" || !strings.HasPrefix(doc.Receipt, "replicas=1 ") {
		t.Errorf("the document of a missed quorum is %+v", doc)
	}
}

// A write that loses against a concurrent delete has succeeded, so its document must not report an error.
func TestJSONWriteThatLostAgainstDelete(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	put(t, a, keyPath, "v")
	wantResponse(t, do(a, "DELETE", keyPath, ""), 204, "")
	var deleted vclock.Object
	for _, record := range c.records {
		deleted = record.Object
	}
	c.put = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{Object: deleted}, nil }
	doc := wantDocument(t, do(a, "PUT", jsonKeyPath+"&returnbody=true", "v", "Content-Type", "a/b"), 200, 204)
	if doc.Error != "" || !doc.Deleted || doc.Context == "" {
		t.Errorf("the document is %+v", doc)
	}
}

func TestJSONRespectsTheResponseBudget(t *testing.T) {
	cl := newFakeCluster(t)
	a := cl.newAPI(t)
	put(t, a, keyPath, string(bytes.Repeat([]byte("x"), 2*web.UncountedBytes)))
	cl.reconfigure(t, a, func(cfg *Config) { cfg.MaxAnswers = web.UncountedBytes })
	wantDocument(t, do(a, "GET", jsonKeyPath, ""), 503, 503)
}
