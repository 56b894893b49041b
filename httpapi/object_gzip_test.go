package httpapi

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// unzip returns the decompressed body of a response, which must be gzip-encoded.
func unzip(t testing.TB, r *http.Response) string {
	t.Helper()
	if got := r.Header.Get("Content-Encoding"); got != "gzip" {
		t.Fatalf("status %d, Content-Encoding %q", r.StatusCode, got)
	}
	z, err := gzip.NewReader(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// The plain and compressed representations have different ETags. A conditional read distinguishes
// them, and a conditional write accepts both.
func TestGzip(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	value := strings.Repeat(`{"name":"Åse","list":[1,2,3]}`, 100)
	wantResponse(t, do(a, "PUT", keyPath, value, "Content-Type", "application/json", "X-Riak-Meta-A", "b"), 204, "")
	plain := wantResponse(t, do(a, "GET", keyPath, ""), 200, value)
	small := do(a, "GET", keyPath, "", "Accept-Encoding", "gzip, deflate")
	length, err := strconv.Atoi(small.Header.Get("Content-Length"))
	if got := unzip(t, small); got != value {
		t.Fatalf("got %.100q", got)
	}
	if err != nil || length >= len(value)/2 || etagOf(small) != strings.TrimSuffix(etagOf(plain), `"`)+`.gzip"` {
		t.Errorf("length %d of %d (%v), ETag %s beside %s", length, len(value), err, etagOf(small), etagOf(plain))
	}
	for _, name := range []string{"Vary", "Content-Type", "X-Riak-Vclock", "Last-Modified", "Link", "x-riak-meta-a"} {
		if got, wanted := headerOf(small, name), headerOf(plain, name); fmt.Sprint(got) != fmt.Sprint(wanted) {
			t.Errorf("%s: %q, plain %q", name, got, wanted)
		}
	}
	head := wantResponse(t, do(a, "HEAD", keyPath, "", "Accept-Encoding", "gzip"), 200, "")
	if etagOf(head) != etagOf(small) || head.Header.Get("Content-Encoding") != "gzip" || head.Header.Get("Content-Length") != "" {
		t.Errorf("HEAD: %v", head.Header)
	}
	for _, test := range []struct {
		tag, accept string
		status      int
	}{
		{etagOf(plain), "", 304}, {etagOf(small), "gzip", 304}, {`"x", ` + etagOf(small), "gzip", 304}, {"*", "gzip", 304},
		{etagOf(small), "", 200}, {etagOf(plain), "gzip", 200},
	} {
		r := wantResponse(t, do(a, "GET", keyPath, "", "If-None-Match", test.tag, "Accept-Encoding", test.accept), test.status, "-")
		sent := etagOf(plain)
		if test.accept != "" {
			sent = etagOf(small)
		}
		if etagOf(r) != sent || r.Header.Get("Vary") != "Accept-Encoding" {
			t.Errorf("%+v: ETag %s, Vary %s", test, etagOf(r), r.Header.Get("Vary"))
		}
	}
	wantResponse(t, do(a, "GET", keyPath, "", "If-Match", etagOf(small)), 200, value)
	wantResponse(t, do(a, "GET", keyPath+"?vtag="+strings.Trim(etagOf(small), `"`), ""), 200, value)
	wantResponse(t, do(a, "PUT", keyPath, value, "Content-Type", "application/json", "If-None-Match", etagOf(small)), 412, "-")
	wantResponse(t, do(a, "PUT", keyPath, value, "Content-Type", "application/json", "If-Match", `"x.gzip"`), 412, "-")
	wantResponse(t, do(a, "PUT", keyPath, value, "Content-Type", "application/json", "If-Match", etagOf(small)), 204, "-")
	put(t, a, keyPath, value)
	if etag := etagOf(do(a, "GET", keyPath, "", "Accept-Encoding", "gzip")); !strings.HasPrefix(etag, `"set.`) || strings.HasSuffix(etag, `.gzip"`) {
		t.Errorf("siblings go as they are, with the tag %s", etag)
	}
}

func TestGzipSkipsUnsuitableValues(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	long := strings.Repeat("x", 5000)
	put(t, a, keyPath+"1", long, "Content-Encoding", "br")
	wantResponse(t, do(a, "GET", keyPath+"1", "", "Accept-Encoding", "gzip, br"), 200, long)
	wantResponse(t, do(a, "GET", keyPath+"1", "", "Accept-Encoding", "gzip"), 406, "-")
	wantResponse(t, do(a, "PUT", keyPath+"2", long, "Content-Type", "image/png"), 204, "")
	wantResponse(t, do(a, "GET", keyPath+"2", "", "Accept-Encoding", "gzip"), 200, long)
	wantResponse(t, do(a, "GET", keyPath+"2", "", "Accept-Encoding", "identity;q=0"), 406, "-")
	if got := unzip(t, do(a, "GET", keyPath+"2", "", "Accept-Encoding", "gzip, identity;q=0")); got != long {
		t.Error("another value")
	}
	put(t, a, keyPath+"3", "short")
	wantResponse(t, do(a, "GET", keyPath+"3", "", "Accept-Encoding", "gzip"), 200, "short")
	put(t, a, keyPath+"4", "")
	if got := unzip(t, do(a, "GET", keyPath+"4", "", "Accept-Encoding", "gzip, identity;q=0")); got != "" {
		t.Error("another value")
	}
}
