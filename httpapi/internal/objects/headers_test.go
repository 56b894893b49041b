package objects

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/keyops"
	"cartwheel/vclock"
)

func TestAccepts(t *testing.T) {
	for _, test := range []struct {
		accept, charset, encoding string // the request's headers, or "" if absent
		stored, coding            string
		want                      bool
	}{
		{"", "", "", "text/plain", "", true},
		{"*/*", "", "", "text/plain", "", true},
		{"text/*", "", "", "text/plain", "", true},
		{"Text/PLAIN", "", "", "text/plain; charset=utf-8", "", true},
		{"application/json", "", "", "text/plain", "", false},
		{"application/*, image/png", "", "", "text/plain", "", false},
		{"application/json, */*;q=0.1", "", "", "text/plain", "", true},
		{"text/plain;q=0", "", "", "text/plain", "", false},
		{"text/plain;q=0, */*", "", "", "text/plain", "", false},
		{"text/plain;q=x", "", "", "text/plain", "", false},
		{"text/plain;q=NaN", "", "", "text/plain", "", false},
		{"text/plain;q=0, text/html;q=1", "", "", "text/html", "", true},
		{",;,/,*", "", "", "text/plain", "", false},
		{"", "utf-8", "", "text/plain", "", true},
		{"", "latin1, UTF-8;q=0.5", "", "text/plain; charset=utf-8", "", true},
		{"", "latin1", "", "text/plain; charset=utf-8", "", false},
		{"", "*", "", "text/plain; charset=utf-8", "", true},
		{"", "", "", "text/plain", "gzip", true},
		{"", "", "gzip, deflate", "text/plain", "gzip", true},
		{"", "", "*", "text/plain", "gzip", true},
		{"", "", "identity", "text/plain", "gzip", false},
		{"", "", "gzip;q=0", "text/plain", "gzip", false},
		{"", "", "br", "text/plain", "", true},
		{"", "", "gzip", "text/plain", "identity", true}, // Go's client sends this header, and clients rarely name identity.
		{"", "", "gzip", "text/plain", "Identity", true},
	} {
		h := http.Header{}
		for name, v := range map[string]string{"Accept": test.accept, "Accept-Charset": test.charset, "Accept-Encoding": test.encoding} {
			if v != "" {
				h.Set(name, v)
			}
		}
		if got := acceptsValue(h, test.stored, test.coding); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func TestNegotiateSiblings(t *testing.T) {
	for _, test := range []struct {
		accept string
		onRead string // "text", "multi", or "none" if neither is acceptable
		onPut  string
	}{
		{"", "text", "text"},
		{"*/*", "text", "multi"},
		{"multipart/mixed", "multi", "multi"},
		{"text/plain", "text", "text"},
		{"multipart/mixed, */*;q=0.5", "multi", "multi"},
		{"*/*;q=0.5, text/plain", "text", "text"},
		{"text/plain, multipart/mixed", "multi", "multi"},
		{"multipart/mixed;q=0.2, text/plain;q=0.3", "text", "text"},
		{"multipart/*", "multi", "multi"},
		{"text/*, multipart/*", "text", "multi"},
		{"multipart/mixed;q=0, */*", "text", "text"},
		{"application/json", "none", "none"},
		{"text/plain;q=0", "none", "none"},
	} {
		for wildcard, want := range map[siblingFormat]string{asText: test.onRead, asMultipart: test.onPut} {
			got := "none"
			if f, ok := negotiateSiblings(test.accept, wildcard); ok {
				got = map[siblingFormat]string{asText: "text", asMultipart: "multi"}[f]
			}
			if got != want {
				t.Errorf("%q, wildcard %d: got %s, want %s", test.accept, wildcard, got, want)
			}
		}
	}
}

func TestConditions(t *testing.T) {
	at := time.Date(2024, 5, 17, 12, 0, 0, 0, time.UTC)
	before, same, after := render.HTTPDate(at.Add(-time.Hour)), render.HTTPDate(at), render.HTTPDate(at.Add(time.Hour))
	there := validators{exists: true, etag: `"e"`, modified: at, context: "ctx"}
	deleted := validators{context: "ctx"}
	for _, test := range []struct {
		header, value            string
		read                     int // for an existing object
		put, putNone             int // for an existing and for a deleted object
		post, delete, delMissing int
	}{
		{"If-Match", `"e"`, 0, 0, 412, 0, 0, 412},
		{"If-Match", `"x", "e"`, 0, 0, 412, 0, 0, 412},
		{"If-Match", `*`, 0, 0, 412, 0, 0, 412},
		{"If-Match", `"x"`, 412, 412, 412, 412, 412, 412},
		{"If-Match", `W/"e"`, 412, 412, 412, 412, 412, 412},
		{"If-None-Match", `"e"`, 304, 412, 0, 412, 412, 0},
		{"If-None-Match", `"x",W/"e"`, 304, 412, 0, 412, 412, 0}, // A compressing proxy makes the ETag weak.
		{"If-None-Match", `W/"x"`, 0, 0, 0, 0, 0, 0},
		{"If-None-Match", `*`, 304, 412, 0, 412, 412, 0},
		{"If-None-Match", `"x"`, 0, 0, 0, 0, 0, 0},
		{"If-Modified-Since", before, 0, 0, 0, 0, 0, 0},
		{"If-Modified-Since", same, 304, 0, 0, 0, 0, 0},
		{"If-Modified-Since", after, 0, 0, 0, 0, 0, 0}, // This date is later than the clock that the test passes below.
		{"If-Modified-Since", "yesterday", 0, 0, 0, 0, 0, 0},
		{"If-Unmodified-Since", before, 412, 412, 0, 412, 412, 404},
		{"If-Unmodified-Since", same, 0, 0, 0, 0, 0, 404},
		{"If-Unmodified-Since", "x", 0, 0, 0, 0, 0, 0},
		{"X-Riak-If-Not-Modified", "ctx", 0, 0, 409, 0, 0, 0},
		{"X-Riak-If-Not-Modified", "old", 0, 409, 409, 0, 0, 0},
	} {
		request := func(method string) *http.Request {
			r := httptest.NewRequest(method, "/", nil)
			r.Header.Set(test.header, test.value)
			return r
		}
		got := []int{
			checkReadConditions(request("GET").Header, there, at.Add(time.Minute).UTC),
			checkWriteConditions(request("PUT"), there), checkWriteConditions(request("PUT"), deleted), checkWriteConditions(request("POST"), there),
			checkWriteConditions(request("DELETE"), there), checkWriteConditions(request("DELETE"), validators{}),
		}
		wanted := []int{test.read, test.put, test.putNone, test.post, test.delete, test.delMissing}
		if !slices.Equal(got, wanted) {
			t.Errorf("%s: %s: got %v, want %v", test.header, test.value, got, wanted)
		}
	}
}

// If-Unmodified-Since is ignored if If-Match is present.
func TestIfMatchOverridesIfUnmodifiedSince(t *testing.T) {
	at := time.Date(2024, 5, 17, 12, 0, 0, 0, time.UTC)
	there := validators{exists: true, etag: `"e"`, modified: at}
	for tags, want := range map[string]int{`"e"`: 0, `"x"`: 412} {
		h := http.Header{"If-Match": {tags}, "If-Unmodified-Since": {render.HTTPDate(at.Add(-time.Hour))}}
		r := &http.Request{Method: "PUT", Header: h}
		if read, write := checkReadConditions(h, there, at.UTC), checkWriteConditions(r, there); read != want || write != want {
			t.Errorf("If-Match: %s beside an older date: %d, %d, want %d", tags, read, write, want)
		}
	}
}

func TestMetadata(t *testing.T) {
	h := http.Header{}
	h.Add("x-riak-meta-COLOR", "blue")
	h.Add("X-Riak-Meta-Color", "red")
	h.Set("X-Riak-Meta-A", "")
	h["X-Riak-Meta-"] = []string{"no name"}
	h.Set("X-Riak-Index-Age_int", "17, -3")
	h.Add("X-Riak-Index-name_bin", "ann")
	h.Add("X-Riak-Index-name_bin", "bob, carl,dora")
	h.Set("Content-Encoding", "gzip")
	h.Set("Link", `</buckets/b>; rel="up", </buckets/b/keys/k>; riaktag="next, \"?", </riak/b/k>;riaktag="x"`)
	h.Set("Accept", "*/*")
	got, f := parseMetadata(h, 1000)
	if f == nil {
		t.Fatalf("a tag with a quote in it was taken: %v", got)
	}
	h.Set("Link", `</buckets/b>; rel="up", </buckets/b/keys/k>; riaktag="next, ;", </riak/b/k>;riaktag="x"`)
	got, f = parseMetadata(h, 1000)
	if f != nil {
		t.Fatal(f.Text)
	}
	wanted := []vclock.Pair{{Name: "content-encoding", Value: "gzip"},
		{Name: "link", Value: `</buckets/b/keys/k>; riaktag="next, ;", </riak/b/k>; riaktag="x"`},
		{Name: "x-riak-index-age_int", Value: "17"}, {Name: "x-riak-index-age_int", Value: "-3"},
		{Name: "x-riak-index-name_bin", Value: "ann"}, {Name: "x-riak-index-name_bin", Value: "bob"}, {Name: "x-riak-index-name_bin", Value: "carl,dora"},
		{Name: "x-riak-meta-a", Value: ""}, {Name: "x-riak-meta-color", Value: "blue"}, {Name: "x-riak-meta-color", Value: "red"}}
	if !slices.Equal(got, wanted) {
		t.Errorf("got %q, want %q", got, wanted)
	}
	for name, test := range map[string]struct {
		value, text string
		status      int
	}{
		"X-Riak-Index-a":     {"1", "Unknown field type for field: 'a'.\n", 400},
		"X-Riak-Index-a_Int": {"x", "Could not parse field 'a_int', value 'x'.\n", 400},
		"Link":               {"nonsense", "Invalid Link header. Links must be of the form\n</buckets/BUCKET/keys/KEY>; riaktag=\"TAG\"\n", 400},
		"X-Riak-Meta-Big":    {strings.Repeat("x", 1000), "the metadata is 1015 bytes, but the limit is 1000\n", 431},
	} {
		_, f := parseMetadata(http.Header{http.CanonicalHeaderKey(name): {test.value}}, 1000)
		if f == nil || f.Status != test.status || cmp.Or(f.RiakText, f.Text) != test.text {
			t.Errorf("%s: got %+v", name, f)
		}
	}
}

// Riak's integers have no limit, and an import must be able to store them.
func TestIndexTakesIntegersOfAnySize(t *testing.T) {
	for value, good := range map[string]bool{
		"18446744073709551615": true, "-99999999999999999999": true, "+1": true,
		"": false, "-": false, "--1": false, "1_0": false, "99999999999999999999x": false,
	} {
		if _, f := addIndex(nil, keyops.MetaIndex+"id_int", []string{value}, 64<<10); (f == nil) != good {
			t.Errorf("%q: got %+v", value, f)
		}
	}
}

// Stored metadata must be readable by clients and proxies that accept only 100 header lines.
func TestMetadataFieldsAreBounded(t *testing.T) {
	for fields, status := range map[int]int{maxMetaLines: 204, maxMetaLines + 1: 431, 2000: 431} {
		var lines strings.Builder
		for i := range fields {
			fmt.Fprintf(&lines, "X-Riak-Meta-F%d: v\n", i)
		}
		h := http.Header{}
		for line := range strings.Lines(lines.String()) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			h.Set(name, value)
		}
		for range 200 { // The values of an index share one line.
			h.Add("X-Riak-Index-A_int", "1")
		}
		if fields == maxMetaLines {
			h.Del("X-Riak-Meta-F0")
		}
		pairs, f := parseMetadata(h, 64<<10)
		if status == 204 && (f != nil || len(pairs) != fields-1+200) || status != 204 && (f == nil || f.Status != status || !strings.Contains(f.Text, "the limit is 80")) {
			t.Errorf("%d fields: %d pairs, %+v", fields, len(pairs), f)
		}
	}
}
