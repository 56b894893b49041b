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

// unzip returns what a body was before it was compressed.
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

// The two forms of a value are two representations: each has its own tag, which a conditional
// read finds again and a conditional write takes for the value.
func TestGzip(t *testing.T) {
	c := newCluster(t)
	a := c.server(t)
	value := strings.Repeat(`{"name":"Åse","list":[1,2,3]}`, 100)
	want(t, do(a, "PUT", at, value, "Content-Type", "application/json", "X-Riak-Meta-A", "b"), 204, "")
	plain := want(t, do(a, "GET", at, ""), 200, value)
	small := do(a, "GET", at, "", "Accept-Encoding", "gzip, deflate")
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
	head := want(t, do(a, "HEAD", at, "", "Accept-Encoding", "gzip"), 200, "")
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
		r := want(t, do(a, "GET", at, "", "If-None-Match", test.tag, "Accept-Encoding", test.accept), test.status, "-")
		sent := etagOf(plain)
		if test.accept != "" {
			sent = etagOf(small)
		}
		if etagOf(r) != sent || r.Header.Get("Vary") != "Accept-Encoding" {
			t.Errorf("%+v: ETag %s, Vary %s", test, etagOf(r), r.Header.Get("Vary"))
		}
	}
	want(t, do(a, "GET", at, "", "If-Match", etagOf(small)), 200, value)
	want(t, do(a, "GET", at+"?vtag="+strings.Trim(etagOf(small), `"`), ""), 200, value)
	want(t, do(a, "PUT", at, value, "Content-Type", "application/json", "If-None-Match", etagOf(small)), 412, "-")
	want(t, do(a, "PUT", at, value, "Content-Type", "application/json", "If-Match", `"x.gzip"`), 412, "-")
	want(t, do(a, "PUT", at, value, "Content-Type", "application/json", "If-Match", etagOf(small)), 204, "-")
	put(t, a, at, value)
	if etag := etagOf(do(a, "GET", at, "", "Accept-Encoding", "gzip")); !strings.HasPrefix(etag, `"set.`) || strings.HasSuffix(etag, `.gzip"`) {
		t.Errorf("siblings go as they are, with the tag %s", etag)
	}
}

func TestGzipNotForAll(t *testing.T) {
	a := newCluster(t).server(t)
	long := strings.Repeat("x", 5000)
	put(t, a, at+"1", long, "Content-Encoding", "br")
	want(t, do(a, "GET", at+"1", "", "Accept-Encoding", "gzip, br"), 200, long)
	want(t, do(a, "GET", at+"1", "", "Accept-Encoding", "gzip"), 406, "-")
	want(t, do(a, "PUT", at+"2", long, "Content-Type", "image/png"), 204, "")
	want(t, do(a, "GET", at+"2", "", "Accept-Encoding", "gzip"), 200, long)
	want(t, do(a, "GET", at+"2", "", "Accept-Encoding", "identity;q=0"), 406, "-")
	if got := unzip(t, do(a, "GET", at+"2", "", "Accept-Encoding", "gzip, identity;q=0")); got != long {
		t.Error("another value")
	}
	put(t, a, at+"3", "short")
	want(t, do(a, "GET", at+"3", "", "Accept-Encoding", "gzip"), 200, "short")
	put(t, a, at+"4", "")
	if got := unzip(t, do(a, "GET", at+"4", "", "Accept-Encoding", "gzip, identity;q=0")); got != "" {
		t.Error("another value")
	}
}
