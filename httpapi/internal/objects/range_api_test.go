package objects_test

import (
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
)

func TestRangeWithOtherFeatures(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const path = "/v1" + KeyPath
	Put(t, a, KeyPath, strings.Repeat("0123456789", 10_000))
	head := Do(a, "HEAD", path, "")
	if got := head.Header.Get("Accept-Ranges"); got != "bytes" {
		t.Errorf("Accept-Ranges is %q", got)
	}
	etag := ETagOf(head)
	gzipETag := ETagOf(Do(a, "HEAD", path, "", "Accept-Encoding", "gzip"))

	for _, c := range []struct {
		method, path string
		headers      []string
		status       int
	}{
		{"GET", path, nil, 206},
		{"GET", path, []string{"If-Range", etag, "Accept-Encoding", "gzip"}, 206},
		{"GET", path, []string{"If-Range", gzipETag, "Accept-Encoding", "gzip"}, 200},
		{"GET", path, []string{"If-Range", head.Header.Get("Last-Modified")}, 200},
		{"GET", path, []string{"Accept-Encoding", "gzip, identity;q=0"}, 200},
		{"GET", path, []string{"If-None-Match", etag, "Accept-Encoding", "gzip"}, 304},
		{"GET", path, []string{"If-Match", `"other"`}, 412},
		{"GET", path, []string{"If-Match", etag, "Accept-Encoding", "gzip"}, 206},
		{"GET", path, []string{"If-Match", "*"}, 206},
		{"GET", path, []string{"If-Match", gzipETag}, 412},
		{"GET", path, []string{"If-Match", gzipETag, "Accept-Encoding", "gzip"}, 412},
		{"GET", path, []string{"If-Match", gzipETag, "Accept-Encoding", "gzip, identity;q=0"}, 200},
		{"GET", KeyPath, []string{"If-Match", gzipETag}, 200},
		{"GET", path, []string{"If-Match", ""}, 412},
		{"GET", KeyPath + "?format=json", []string{"If-Match", ""}, 412},
		{"GET", path + "?format=json", nil, 200},
		{"GET", path + "-missing", nil, 404},
		{"GET", KeyPath, nil, 200},
		{"HEAD", path, nil, 200},
	} {
		r := Do(a, c.method, c.path, "", append(c.headers, "Range", "bytes=12-14")...)
		if r.StatusCode != c.status || (r.Header.Get("Content-Range") == "bytes 12-14/100000") != (c.status == 206) {
			t.Errorf("%v: got %d %v", c, r.StatusCode, r.Header)
		}
		if c.status == 206 && (ReadText(t, r) != "234" || ETagOf(r) != etag) {
			t.Errorf("%v: the part or its ETag is wrong: %v", c, r.Header)
		}
	}

	r := Do(a, "GET", path, "", "Range", "bytes=100000-")
	WantMatch(t, r, 416, `(?s).*"code":"range_not_satisfiable".*`)
	if got := r.Header.Get("Content-Range"); got != "bytes */100000" {
		t.Errorf("the 416 has the Content-Range %q", got)
	}

	Put(t, a, KeyPath, "sibling")
	WantResponse(t, Do(a, "GET", path, "", "Range", "bytes=-2"), 409, "-")
	WantResponse(t, Do(a, "GET", path+"?vtag="+strings.Trim(etag, `"`), "", "Range", "bytes=-2", "If-Range", etag), 206, "89")
	WantResponse(t, Do(a, "GET", path+"?resolve=lww", "", "Range", "bytes=-2", "If-Range", etag), 200, "sibling")
}

func TestRangeCountsTheStoredEncoding(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	Put(t, a, KeyPath, "encoded", "Content-Encoding", "br")
	r := WantResponse(t, Do(a, "GET", "/v1"+KeyPath, "", "Range", "bytes=2-"), 206, "coded")
	if got := r.Header.Get("Content-Encoding"); got != "br" {
		t.Errorf("Content-Encoding is %q", got)
	}
}
