package objects_test

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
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
	c := NewCluster(t)
	a := c.NewAPI(t)
	value := strings.Repeat(`{"name":"Åse","list":[1,2,3]}`, 100)
	WantResponse(t, Do(a, "PUT", KeyPath, value, "Content-Type", "application/json", "X-Riak-Meta-A", "b"), 204, "")
	plain := WantResponse(t, Do(a, "GET", KeyPath, ""), 200, value)
	small := Do(a, "GET", KeyPath, "", "Accept-Encoding", "gzip, deflate")
	length, err := strconv.Atoi(small.Header.Get("Content-Length"))
	if got := unzip(t, small); got != value {
		t.Fatalf("got %.100q", got)
	}
	if err != nil || length >= len(value)/2 || ETagOf(small) != strings.TrimSuffix(ETagOf(plain), `"`)+`.gzip"` {
		t.Errorf("length %d of %d (%v), ETag %s beside %s", length, len(value), err, ETagOf(small), ETagOf(plain))
	}
	for _, name := range []string{"Vary", "Content-Type", "X-Riak-Vclock", "Last-Modified", "Link", "x-riak-meta-a"} {
		if got, wanted := HeaderOf(small, name), HeaderOf(plain, name); fmt.Sprint(got) != fmt.Sprint(wanted) {
			t.Errorf("%s: %q, plain %q", name, got, wanted)
		}
	}
	head := WantResponse(t, Do(a, "HEAD", KeyPath, "", "Accept-Encoding", "gzip"), 200, "")
	if ETagOf(head) != ETagOf(small) || head.Header.Get("Content-Encoding") != "gzip" || head.Header.Get("Content-Length") != "" {
		t.Errorf("HEAD: %v", head.Header)
	}
	for _, test := range []struct {
		tag, accept string
		status      int
	}{
		{ETagOf(plain), "", 304}, {ETagOf(small), "gzip", 304}, {`"x", ` + ETagOf(small), "gzip", 304}, {"*", "gzip", 304},
		{ETagOf(small), "", 200}, {ETagOf(plain), "gzip", 200},
	} {
		r := WantResponse(t, Do(a, "GET", KeyPath, "", "If-None-Match", test.tag, "Accept-Encoding", test.accept), test.status, "-")
		sent := ETagOf(plain)
		if test.accept != "" {
			sent = ETagOf(small)
		}
		if ETagOf(r) != sent || r.Header.Get("Vary") != "Accept-Encoding" {
			t.Errorf("%+v: ETag %s, Vary %s", test, ETagOf(r), r.Header.Get("Vary"))
		}
	}
	WantResponse(t, Do(a, "GET", KeyPath, "", "If-Match", ETagOf(small)), 200, value)
	WantResponse(t, Do(a, "GET", KeyPath+"?vtag="+strings.Trim(ETagOf(small), `"`), ""), 200, value)
	WantResponse(t, Do(a, "PUT", KeyPath, value, "Content-Type", "application/json", "If-None-Match", ETagOf(small)), 412, "-")
	WantResponse(t, Do(a, "PUT", KeyPath, value, "Content-Type", "application/json", "If-Match", `"x.gzip"`), 412, "-")
	WantResponse(t, Do(a, "PUT", KeyPath, value, "Content-Type", "application/json", "If-Match", ETagOf(small)), 204, "-")
	Put(t, a, KeyPath, value)
	if etag := ETagOf(Do(a, "GET", KeyPath, "", "Accept-Encoding", "gzip")); !strings.HasPrefix(etag, `"set.`) || strings.HasSuffix(etag, `.gzip"`) {
		t.Errorf("siblings go as they are, with the tag %s", etag)
	}
}

func TestGzipSkipsUnsuitableValues(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	long := strings.Repeat("x", 5000)
	Put(t, a, KeyPath+"1", long, "Content-Encoding", "br")
	WantResponse(t, Do(a, "GET", KeyPath+"1", "", "Accept-Encoding", "gzip, br"), 200, long)
	WantResponse(t, Do(a, "GET", KeyPath+"1", "", "Accept-Encoding", "gzip"), 406, "-")
	WantResponse(t, Do(a, "PUT", KeyPath+"2", long, "Content-Type", "image/png"), 204, "")
	WantResponse(t, Do(a, "GET", KeyPath+"2", "", "Accept-Encoding", "gzip"), 200, long)
	WantResponse(t, Do(a, "GET", KeyPath+"2", "", "Accept-Encoding", "identity;q=0"), 406, "-")
	if got := unzip(t, Do(a, "GET", KeyPath+"2", "", "Accept-Encoding", "gzip, identity;q=0")); got != long {
		t.Error("another value")
	}
	Put(t, a, KeyPath+"3", "short")
	WantResponse(t, Do(a, "GET", KeyPath+"3", "", "Accept-Encoding", "gzip"), 200, "short")
	Put(t, a, KeyPath+"4", "")
	if got := unzip(t, Do(a, "GET", KeyPath+"4", "", "Accept-Encoding", "gzip, identity;q=0")); got != "" {
		t.Error("another value")
	}
}
