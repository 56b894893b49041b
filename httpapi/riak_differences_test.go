package httpapi_test

import (
	"slices"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
)

// These tests follow the table of identical requests in docs/reference/riak-compatibility.md. TestMalformedPath covers the
// unescaped percent sign, and guard_test.go covers the foreign origin.

func TestObjectsDifferFromRiak(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const link = `</buckets/b/keys/a%20b>; riaktag="x%20y"`
	Put(t, a, KeyPath, "0123456789", "X-Riak-Meta-UserId", "1", "X-Riak-Meta-UserId", "2", "Link", link)

	WantResponse(t, Do(a, "GET", "/v1"+KeyPath, "", "Range", "bytes=2-4"), 206, "234")
	r := WantResponse(t, Do(a, "GET", KeyPath, "", "Range", "bytes=2-4"), 200, "0123456789")

	asSent := map[string][]string(r.Header)
	if !slices.Equal(asSent["x-riak-meta-userid"], []string{"1", "2"}) {
		t.Errorf("want two lines of metadata in lower case, got %v", asSent)
	}
	if got := r.Header.Get("Link"); !strings.Contains(got, link) {
		t.Errorf("the links are %s, want %s", got, link)
	}

	context := r.Header.Get("X-Riak-Vclock")
	WantResponse(t, Do(a, "PUT", KeyPath+"2", "v", "Content-Type", "text/plain", "X-Riak-Vclock", context), 400, "-")

	WantResponse(t, Do(a, "GET", KeyPath, "", "If-Match", "W/"+ETagOf(r)), 412, "-")
	WantResponse(t, Do(a, "PUT", KeyPath, "v", "Content-Type", "text/plain", "If-Match", "W/"+ETagOf(r)), 412, "-")
	WantResponse(t, Do(a, "PUT", KeyPath, "v", "Content-Type", "text/plain", "If-Match", ETagOf(r)), 204, "-")
}

func TestDataTypesDifferFromRiak(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const sets = "/types/sets/buckets/b"
	const counter = "/types/counters/buckets/b/datatypes/k"
	asJSON := []string{"Content-Type", "application/json"}

	r := WantResponse(t, Do(a, "POST", sets+"/datatypes", `{"add":"a"}`, asJSON...), 201, "-")
	location := r.Header.Get("Location")
	if !strings.HasPrefix(location, sets+"/datatypes/") {
		t.Fatalf("the new set is at %q", location)
	}
	WantResponse(t, Do(a, "POST", location, `{"remove":"z"}`, asJSON...), 412, "-")
	WantResponse(t, Do(a, "PUT", sets+"/keys/plain", "v", "Content-Type", "text/plain"), 409, "-")

	WantResponse(t, Do(a, "POST", counter, `{"increment":9223372036854775808}`, asJSON...), 400, "-")
	WantResponse(t, Do(a, "POST", counter, `{"increment":9223372036854775807}`, asJSON...), 204, "-")
	WantResponse(t, Do(a, "POST", counter, `{"increment":5}`, asJSON...), 400, "-")
}

func TestStatsHaveFewerFieldsThanRiak(t *testing.T) {
	var stats map[string]any
	GetJSON(t, NewCluster(t).NewAPI(t), "/stats", &stats)
	if len(stats) != 10 {
		t.Errorf("the manual promises 10 fields, got %v", stats)
	}
}
