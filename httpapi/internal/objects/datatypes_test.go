package objects_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	setPath     = "/types/sets/buckets/b/datatypes/k"
	counterPath = "/types/counters/buckets/b/datatypes/k"
	likesPath   = "/buckets/b/counters/k" // a counter of Riak 1.4
	anyID       = "0123456789abcdef0123456789abcdef"
)

// postJSON sends an operation, or any other JSON body.
func postJSON(h http.Handler, target, body string, headers ...string) *http.Response {
	return Do(h, "POST", target, body, append([]string{"Content-Type", "application/json"}, headers...)...)
}

// objectPathOf returns the path of the object that holds the value at a path of a data type or a counter.
func objectPathOf(path string) string {
	return strings.NewReplacer("/datatypes/", "/keys/", "/b/counters/", "/b/keys/").Replace(path)
}

// typedField returns one member of a JSON response, as JSON without the quotes of a string.
func typedField(t *testing.T, r *http.Response, name string) string {
	t.Helper()
	var doc map[string]json.RawMessage
	if body := ReadText(t, r); json.Unmarshal([]byte(body), &doc) != nil || r.StatusCode > 201 {
		t.Fatalf("got %d %q, want a JSON object", r.StatusCode, body)
	}
	return strings.Trim(string(doc[name]), `"`)
}

func wantTypedValue(t *testing.T, h http.Handler, path, want string) {
	t.Helper()
	if got := typedField(t, Do(h, "GET", path, ""), "value"); got != want {
		t.Fatalf("%s has the value %s, want %s", path, got, want)
	}
}

// wantContains fails the test unless the response has the status, and its body contains the text.
func wantContains(t *testing.T, r *http.Response, status int, text string) {
	t.Helper()
	if body := ReadText(t, r); r.StatusCode != status || !strings.Contains(body, text) {
		t.Errorf("got %d %.300q, want %d with %q", r.StatusCode, body, status, text)
	}
}

func TestEachBuiltInTypeIsCreatedUpdatedAndRead(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for _, test := range []struct {
		name, operation, value string
		hasContext             bool
	}{
		{"counter", `{"decrement":2}`, `-2`, false},
		{"set", `{"add_all":["b","<a>"]}`, `["<a>","b"]`, true},
		{"gset", `{"add":"a"}`, `["a"]`, false},
		{"map", `{"update":{"n_counter":1}}`, `{"n_counter":1}`, true},
		{"hll", `{"add_all":["a","b","a"]}`, `2`, false},
	} {
		bucket := "/types/" + test.name + "s/buckets/b"
		path, notFound := bucket+"/datatypes/k", `{"type":"`+test.name+`","error":"notfound"}`+"\n"
		WantResponse(t, Do(a, "GET", path, ""), 404, notFound)
		for _, request := range []string{"GET /keys/k", "DELETE /keys/k", "GET /keys?keys=true"} {
			method, rest, _ := strings.Cut(request, " ")
			wantContains(t, Do(a, method, bucket+rest, ""), 404, "Unknown bucket type")
		}
		want := fmt.Sprintf(`{"type":%q,"value":%s}`+"\n", test.name, test.value)
		WantResponse(t, postJSON(a, path+"?returnbody=TRUE&include_context=false&timeout=0", test.operation), 200, want)
		WantResponse(t, Do(a, "GET", path+"?include_context=false", ""), 200, want)
		if context := typedField(t, Do(a, "GET", path, ""), "context"); (context != "") != test.hasContext {
			t.Errorf("a %s has the context %q", test.name, context)
		}
		wantTypedValue(t, a, objectPathOf(path)+"?format=json", test.value)
		WantResponse(t, Do(a, "DELETE", objectPathOf(path), ""), 204, "")
		WantResponse(t, Do(a, "GET", path, ""), 404, notFound)
		WantResponse(t, Do(a, "GET", objectPathOf(path), ""), 404, "not found\n")
		WantResponse(t, Do(a, "DELETE", objectPathOf(path), ""), 404, "not found\n")
	}
}

func TestRejectedUpdatesChangeNothing(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const add, newType = `{"add":"b"}`, "/types/maps/buckets/b/datatypes/k"
	asJSON := []string{"Content-Type", "application/json"}
	WantResponse(t, Do(a, "PUT", "/types/plain/props", `{"props":{}}`, asJSON...), 204, "")
	WantResponse(t, Do(a, "PUT", "/buckets/lww/props", `{"props":{"allow_mult":false}}`, asJSON...), 204, "")
	WantResponse(t, postJSON(a, counterPath, "9223372036854775807", "X-Cartwheel-Request-Id", anyID), 204, "")
	WantResponse(t, postJSON(a, setPath+"big", `{"add":"`+strings.Repeat("x", 600<<10)+`"}`), 204, "")
	own := typedField(t, postJSON(a, setPath+"?returnbody=true", `{"add":"a"}`), "context")
	foreign := typedField(t, postJSON(a, setPath+"2?returnbody=true", `{"add":"a"}`), "context")
	Put(t, a, "/buckets/b/keys/kplain", "v")
	c.StoreDirectly(ring.Key{Type: "sets", Bucket: "b", Key: "kplain"}, vclock.Write{ContentType: "text/plain", Value: []byte("v")})
	records, types := maps.Clone(c.Records), ReadText(t, Do(a, "GET", "/types", ""))
	for _, test := range []struct {
		request, body string
		header        string // one header, which replaces the default of the same name
		status        int
		text          string
	}{
		{"POST " + setPath, add, "Content-Type: text/plain", 406, "application/json"},
		{"POST " + setPath, add, "Content-Type: ", 406, "application/json"},
		{"POST " + setPath, add, "Content-Encoding: gzip", 415, "uncompressed"},
		{"POST " + setPath + "?returnbody=yes", add, "", 400, "returnbody query parameter must be true or false"},
		{"GET " + setPath + "?include_context=1", "", "", 400, "include_context query parameter must be true or false"},
		{"POST " + setPath + "?timeout=-1", add, "", 400, "timeout query parameter must be an integer"},
		{"POST " + setPath + "?w=%zz", add, "", 400, "Malformed percent-encoding"},
		{"POST " + setPath + "?w=4", add, "", 400, "w=4 is larger"},
		{"POST " + setPath, `{"add":`, "", 400, "Couldn't decode JSON"},
		{"POST " + setPath, `{"add":5}`, "", 400, "Invalid operation on datatype 'set'"},
		{"POST " + setPath, `{"add":"b","context":"AAAA"}`, "", 400, "the context is corrupt"},
		{"POST " + setPath, `{"remove":"a","context":"` + foreign + `"}`, "", 400, "belongs to another key"},
		{"POST " + setPath, `{"remove":"a"}`, "X-Riak-Vclock: " + foreign, 400, "belongs to another key"},
		{"POST " + setPath, `{"remove":"a","context":"` + own + `"}`, "X-Riak-Vclock: " + foreign, 400, "two different contexts"},
		{"POST " + counterPath, "-1", "X-Riak-Vclock: " + own, 400, "must not have a context"},
		{"POST " + counterPath, `{"increment":-1,"context":5}`, "", 400, "Invalid operation"},
		{"POST " + counterPath, "1", "", 400, "64"},
		{"POST " + setPath, add, "If-Match: *", 400, "If-Match is not allowed"},
		{"POST " + setPath, add, "If-None-Match: *", 400, "If-None-Match is not allowed"},
		{"POST " + setPath, add, "If-Unmodified-Since: x", 400, "If-Unmodified-Since is not allowed"},
		{"POST " + setPath, add, "X-Riak-If-Not-Modified: " + own, 400, "X-Riak-If-Not-Modified is not allowed"},
		{"POST " + setPath, add, "X-Cartwheel-Request-Id: 1", 400, "32 hexadecimal digits"},
		{"POST " + setPath, add, "Content-MD5: AAAA", 400, "Content-MD5"},
		{"POST /types/plain/buckets/b/datatypes/k", add, "", 403, "is not a supported type"},
		{"POST /types/default/buckets/b/datatypes", "1", "", 403, "is not a supported type"},
		{"POST /types/default/buckets/b/datatypes/a%2Fb", "1", "", 301, "/buckets/b/counters/a%2Fb"},
		{"POST /types/none/buckets/b/datatypes/k", add, "", 404, "Unknown bucket type: none"},
		{"POST /buckets/b/datatypes/k", add, "", 404, "data types are at /types/TYPE"},
		{"POST /types/counters" + likesPath, "1", "", 404, "data types are at /types/TYPE"},
		{"DELETE " + setPath, "", "", 405, "send the DELETE to .../keys/KEY"},
		{"POST /types/set/buckets/b/datatypes/k", add, "", 404, "Unknown bucket type: set\nThe built-in bucket type for this data type is called sets."},
		{"POST " + setPath, `{"remove":"a"}`, "X-Riak-Vclock: " + vclock.EncodeSession(nil, 1), 400, "the context is a session token"},
		{"PUT /buckets/b/keys/k", add, "X-Riak-Vclock: " + vclock.EncodeSession(nil, 1), 400, "X-Riak-Vclock is a session token"},
		{"PUT " + objectPathOf(setPath), add, "If-Match: x", 409, "does not accept plain values"},
		{"POST /types/sets/buckets/b/keys", add, "", 409, "does not accept plain values"},
		{"POST " + setPath + "plain", add, "", 409, "delete the key"},
		{"GET " + setPath + "plain", "", "", 409, "delete the key"},
		{"POST " + setPath, `{"add":"b","remove":"ghost"}`, "", 412, "not_present"},
		{"DELETE " + objectPathOf(setPath), "", `If-Match: "x"`, 412, "precondition failed"},
		{"POST " + setPath, strings.Repeat(" ", 1<<20) + add, "", 413, "limit"},
		{"POST " + setPath + "big", `{"add":"` + strings.Repeat("y", 600<<10) + `"}`, "", 413, "nothing was changed"},
		{"POST " + counterPath, "-1", "X-Cartwheel-Request-Id: " + anyID, 422, "different operation"},

		{"POST " + likesPath, "", "", 400, "integer"},
		{"POST " + likesPath, "1.5", "", 400, "integer"},
		{"POST " + likesPath, "1\n2\n", "", 400, "integer"},
		{"POST " + likesPath, "9223372036854775808", "", 400, "64-bit"},
		{"POST " + likesPath, "1", "X-Riak-Vclock: " + own, 400, "must not have a context"},
		{"POST " + likesPath, "1", "If-None-Match: *", 400, "is not allowed"},
		{"POST " + likesPath, "1", "Origin: https://elsewhere.example", 403, "cross-origin"},
		{"POST /buckets/lww/counters/k", "1", "", 409, "Counters require bucket property 'allow_mult=true'"},
		{"POST " + likesPath + "plain", "1", "", 409, "delete the key"},
		{"GET " + likesPath + "plain", "", "", 409, "delete the key"},

		// None of these creates the built-in type.
		{"POST " + newType, add, "", 400, "Invalid operation on datatype 'map'"},
		{"POST " + newType, `{"context":"AAAA"}`, "", 400, "the context is corrupt"},
		{"POST " + newType + "?dw=4", "{}", "", 400, "dw=4 is larger"},
		{"POST " + newType, "{}", "X-Cartwheel-Expires: soon", 400, "must be a time"},
		{"POST /types/maps/buckets/b/batch", `{"op":"get","key":"k"}`, "Content-Type: application/x-ndjson", 404, "Unknown bucket type: maps"},
		{"POST /types/maps/buckets/b/batch", `{"op":"get","key":"k"}` + "\n" + `{"op":"update","key":"k","update":5}`,
			"Content-Type: application/x-ndjson", 400, "line 2: Invalid operation"},
	} {
		t.Run(fmt.Sprintf("%s %.20s %.20s", test.request, test.body, test.header), func(t *testing.T) {
			method, target, _ := strings.Cut(test.request, " ")
			name, value, _ := strings.Cut(cmp.Or(test.header, "Accept: */*"), ": ")
			headers := []string{name, value}
			if name != "Content-Type" {
				headers = append(headers, asJSON...)
			}
			wantContains(t, Do(a, method, target, test.body, headers...), test.status, test.text)
			if !reflect.DeepEqual(c.Records, records) || ReadText(t, Do(a, "GET", "/types", "")) != types {
				t.Error("the request has changed an object or created a type")
			}
		})
	}
	page := ReadText(t, Do(a, "GET", "/metrics", ""))
	for _, line := range []string{`reason="operation"} 10`, `reason="data_type"} 9`, `reason="not_present"} 1`, `{code="204",op="update"} 2`} {
		if !strings.Contains(page, line+"\n") {
			t.Errorf("the metrics lack %s", line)
		}
	}
}

func TestCountersOfTheDefaultType(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	WantResponse(t, Do(a, "GET", likesPath, ""), 404, "not found\n")
	for _, body := range []string{"+5", "-2\n", "4\r\n"} {
		WantResponse(t, Do(a, "POST", likesPath, body), 204, "")
	}
	WantResponse(t, Do(a, "POST", likesPath+"?returnvalue=true", "1", "Content-Type", "image/png"), 200, "8")
	WantResponse(t, Do(a, "GET", likesPath, ""), 200, "8")
	if totals := a.RequestTotals(); totals.Reads != 2 || totals.Writes != 4 {
		t.Errorf("%d reads and %d writes were counted", totals.Reads, totals.Writes)
	}
	for _, test := range []struct{ query, header, warning string }{
		{"?returnvalue=yes", "Accept", "did you mean returnvalue=true?"},
		{"?returnbody=true", "Accept", "did you mean returnvalue?"},
		{"", "X-Riak-Meta-Color", "stores no metadata"},
		{"", "X-Riak-Index-A_bin", "stores no metadata"},
		{"", "Link", "stores no metadata"},
	} {
		r := WantResponse(t, Do(a, "POST", likesPath+test.query, "0", test.header, "x"), 204, "")
		if got := r.Header.Get("X-Cartwheel-Warning"); !strings.Contains(got, test.warning) {
			t.Errorf("%v: the warning is %q", test, got)
		}
	}
}

func TestRetriedUpdateCountsOnceWithoutAPrecheck(t *testing.T) {
	for _, id := range [][]string{{"Idempotency-Key", "order-17"}, {"X-Cartwheel-Request-Id", anyID}} {
		c := NewCluster(t)
		a := c.NewAPI(t)
		for range 2 {
			WantResponse(t, Do(a, "POST", likesPath+"?returnvalue=true", "5", id...), 200, "5")
			WantResponse(t, postJSON(a, counterPath+"?returnbody=true", "5", id...), 200, `{"type":"counter","value":5}`+"\n")
		}
		// A delete with the same id is another write, and its retry does not remove a later increment.
		WantResponse(t, Do(a, "DELETE", objectPathOf(counterPath), "", id...), 204, "")
		WantResponse(t, postJSON(a, counterPath, "1"), 204, "")
		WantResponse(t, Do(a, "DELETE", objectPathOf(counterPath), "", id...), 204, "")
		if len(c.Gets) > 0 {
			t.Errorf("%s: the API made %d reads", id[0], len(c.Gets))
		}
		wantTypedValue(t, a, counterPath, "1")
	}
}

func TestGeneratedKeyOfAnUpdate(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const values = "/types/counters/buckets/a%2Fb/datatypes"
	first := WantResponse(t, postJSON(a, values, "1", "Idempotency-Key", "1"), 201, "").Header.Get("Location")
	retry := postJSON(a, values+"?returnbody=true", "1", "Idempotency-Key", "1")
	WantResponse(t, retry, 201, `{"type":"counter","value":1}`+"\n")
	if other := postJSON(a, values, "1").Header.Get("Location"); retry.Header.Get("Location") != first || other == first {
		t.Errorf("the first attempt has created %s, its retry %s, and another request %s", first, retry.Header.Get("Location"), other)
	}
	wantTypedValue(t, a, first, "1")
}

func TestContextLimitsARemoval(t *testing.T) {
	for name, remove := range map[string]func(a *API, context string) *http.Response{
		"member": func(a *API, context string) *http.Response {
			return postJSON(a, setPath, `{"remove_all":["a","b"],"context":"`+context+`"}`)
		},
		"header": func(a *API, context string) *http.Response {
			return postJSON(a, setPath, `{"remove_all":["a","b"]}`, "X-Riak-Vclock", context)
		},
		"delete": func(a *API, context string) *http.Response {
			return Do(a, "DELETE", objectPathOf(setPath), "", "X-Riak-Vclock", context)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := NewCluster(t).NewAPI(t)
			context := typedField(t, postJSON(a, setPath+"?returnbody=true", `{"add":"a"}`), "context")
			WantResponse(t, postJSON(a, setPath, `{"add":"b"}`), 204, "")
			WantResponse(t, remove(a, context), 204, "")
			wantTypedValue(t, a, setPath, `["b"]`)
		})
	}
}

func TestUpdatesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewCluster(t).NewAPI(t)
		end := time.Now().Add(time.Minute).UTC().Format(time.RFC3339)
		for range 2 { // The retry must report the expiry of the first attempt.
			r := WantResponse(t, postJSON(a, counterPath, "1", "X-Cartwheel-Expires", "+1m", "Idempotency-Key", "1"), 204, "")
			if got := r.Header.Get("X-Cartwheel-Receipt"); !strings.HasSuffix(got, " expires="+end) {
				t.Errorf("the receipt is %q", got)
			}
			time.Sleep(time.Second)
		}
		if got := Do(a, "GET", counterPath, "").Header.Get("X-Cartwheel-Expires"); got != end ||
			typedField(t, Do(a, "GET", objectPathOf(counterPath)+"?format=json", ""), "expires") != end {
			t.Errorf("the value expires at %q, want %s in both responses", got, end)
		}
		WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":{"ttl":"30s"}}`, "Content-Type", "application/json"), 204, "")
		WantResponse(t, Do(a, "POST", likesPath, "1"), 204, "")
		time.Sleep(time.Minute)
		for _, path := range []string{counterPath, objectPathOf(counterPath), likesPath} {
			WantResponse(t, Do(a, "GET", path, ""), 404, "-")
		}
		// An update that has been applied is never an error, even if it leaves no value.
		r := WantResponse(t, postJSON(a, counterPath+"?returnbody=true", "1", "X-Cartwheel-Expires", end, "X-Cartwheel-Attempt", "1"), 204, "")
		if got := r.Header.Get("X-Cartwheel-Warning"); !strings.Contains(got, "has expired") {
			t.Errorf("the warning is %q", got)
		}
	})
}

func TestNeverLeavesOnlyTheTTLOfTheBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewCluster(t).NewAPI(t)
		WantResponse(t, Do(a, "PUT", "/buckets/short/props", `{"props":{"ttl":"1h"}}`, "Content-Type", "application/json"), 204, "")
		inAnHour := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)

		for path, want := range map[string]string{
			counterPath: "", "/buckets/b/keys/plain": "", "/buckets/short/counters/k": inAnHour, "/buckets/short/keys/plain": inAnHour,
		} {
			WantResponse(t, postJSON(a, "/v1"+path+"?ttl=60", "1"), 204, "")
			receipt := WantResponse(t, postJSON(a, "/v1"+path+"?ttl=never", "1"), 204, "").Header.Get("X-Cartwheel-Receipt")

			_, noted, _ := strings.Cut(receipt, "expires=")
			if got := Do(a, "GET", path, "").Header.Get("X-Cartwheel-Expires"); got != want || noted != want {
				t.Errorf("%s expires at %q, and the receipt says %q; want %q", path, got, noted, want)
			}
		}
	})
}

func TestUpdateWithAnEmptyContextIsRefused(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	WantResponse(t, postJSON(a, setPath, `{"add_all":["a","b"]}`), 204, "")

	wantContains(t, postJSON(a, "/v1"+setPath, `{"remove":"a","context":null}`), 400, "invalid_context")
	wantContains(t, postJSON(a, "/v1"+setPath, `{"remove":"a","context":""}`), 400, "invalid_context")
	wantContains(t, postJSON(a, "/v1"+setPath, `{"remove":"a"}`, "X-Cartwheel-Context", ""), 400, "invalid_context")
	for _, fields := range []string{
		`"update":{"remove":"a","context":null}`, `"update":{"remove":"a"},"context":""`, `"update":{"remove":"a"},"context":null`,
	} {
		batch := Do(a, "POST", "/v1/types/sets/buckets/b/batch", `{"op":"update","key":"k",`+fields+`}`, "Content-Type", "application/x-ndjson")
		wantContains(t, batch, 200, `"status":400`)
	}
	wantTypedValue(t, a, setPath, `["a","b"]`)

	// Riak accepts such an operation.
	WantResponse(t, postJSON(a, setPath, `{"remove":"a","context":null}`), 204, "")
	wantTypedValue(t, a, setPath, `["b"]`)
}

func TestSketchesCanBeMerged(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const path = "/types/small/buckets/b/datatypes/k"
	WantResponse(t, Do(a, "PUT", "/types/small/props", `{"props":{"datatype":"hll","hll_precision":10}}`, "Content-Type", "application/json"), 204, "")
	sketch := typedField(t, postJSON(a, path+"?returnbody=true&include_sketch=true", `{"add_all":["a","b"]}`), "sketch")
	if got := c.Puts[0].Update.Precision; got != 10 {
		t.Errorf("the update has the precision %d", got)
	}
	if got := typedField(t, Do(a, "GET", objectPathOf(path)+"?format=json&include_sketch=true", ""), "sketch"); got != sketch {
		t.Errorf("format=json has the sketch %q, want %q", got, sketch)
	}
	if got := typedField(t, Do(a, "GET", path, ""), "sketch"); got != "" {
		t.Errorf("a read without include_sketch has the sketch %q", got)
	}
	WantResponse(t, postJSON(a, path+"2", `{"add":"c","merge":"`+sketch+`"}`), 204, "")
	wantTypedValue(t, a, path+"2", "3")
}

// concurrently runs each function on its own replica of all keys, and then merges the replicas.
func concurrently(c *Cluster, sides ...func()) {
	before, merged := c.Records, maps.Clone(c.Records)
	for i, side := range sides {
		c.Records, c.Actors = maps.Clone(before), vclock.NewActors(uint64(100+i))
		side()
		for name, record := range c.Records {
			merged[name], _ = merged[name].Merge(record.Object)
		}
	}
	c.Records, c.Actors = merged, vclock.NewActors(99)
}

func TestObjectRoutesShowTheJoinedValue(t *testing.T) {
	for _, path := range []string{counterPath, likesPath} {
		c := NewCluster(t)
		a, object := c.NewAPI(t), objectPathOf(path)
		increment := func() { WantResponse(t, postJSON(a, path, "2"), 204, "") }
		increment()
		oldTag := ETagOf(Do(a, "GET", object, ""))
		concurrently(c, increment, increment)
		r := Do(a, "GET", object, "")
		state, tag := ReadText(t, r), ETagOf(r)
		if r.StatusCode != 200 || r.Header.Get("Content-Type") != "application/riak_counter" || tag == oldTag {
			t.Fatalf("%s: %d %v", object, r.StatusCode, r.Header)
		}
		WantResponse(t, Do(a, "GET", object, "", "If-None-Match", tag), 304, "")
		if isTyped := typedField(t, Do(a, "GET", object+"?format=json", ""), "type") != ""; isTyped != (path == counterPath) {
			t.Errorf("%s has a type in format=json: %v", object, isTyped)
		}

		// A client's copies of the state remain plain values.
		const copyPath = "/buckets/b/keys/copy"
		WantResponse(t, Do(a, "PUT", copyPath, state, "Content-Type", "application/riak_counter"), 204, "")
		WantResponse(t, Do(a, "GET", copyPath, ""), 200, state)
		WantResponse(t, Do(a, "GET", "/buckets/b/counters/copy", ""), 200, "6")
		WantResponse(t, Do(a, "PUT", copyPath, state, "Content-Type", "application/riak_counter"), 204, "")
		WantResponse(t, Do(a, "GET", copyPath, ""), 300, "-")

		WantResponse(t, Do(a, "DELETE", object, "", "If-Match", oldTag), 412, "-")
		for range 2 { // The retry succeeds, although its condition is no longer true.
			WantResponse(t, Do(a, "DELETE", object, "", "If-Match", tag, "Idempotency-Key", "1"), 204, "")
			WantResponse(t, Do(a, "GET", path, ""), 404, "-")
		}
	}
}

func TestEmptyJoinIsNotFoundAndForeignValueIsShown(t *testing.T) {
	c := NewCluster(t)
	a, object, key := c.NewAPI(t), objectPathOf(setPath), ring.Key{Type: "sets", Bucket: "b", Key: "k"}

	// Two replicas each delete one of two concurrent adds, and keep the other.
	var contexts []string
	add := func() {
		contexts = append(contexts, typedField(t, postJSON(a, setPath+"?returnbody=true", `{"add":"a"}`), "context"))
	}
	deleteAdd := func(i int) func() {
		return func() { WantResponse(t, Do(a, "DELETE", object, "", "X-Riak-Vclock", contexts[i]), 204, "") }
	}
	concurrently(c, add, add)
	concurrently(c, deleteAdd(0), deleteAdd(1))
	if !c.Records[key.Name()].Object.Lives(time.Now(), false) {
		t.Fatal("the key should still have a live sibling")
	}
	WantResponse(t, Do(a, "GET", object, ""), 404, "not found\n")
	WantResponse(t, Do(a, "DELETE", object, "", "If-Match", "*"), 412, "-")

	WantResponse(t, postJSON(a, setPath, `{"add":"b"}`), 204, "")
	c.StoreDirectly(key, vclock.Write{ContentType: "text/plain", Value: []byte("foreign")})
	wantContains(t, Do(a, "GET", object, "", "Accept", "multipart/mixed"), 300, "foreign")
	wantContains(t, Do(a, "GET", object+"?format=json", ""), 200, `"status":300`)
	WantResponse(t, Do(a, "DELETE", object, ""), 204, "")
	WantResponse(t, postJSON(a, setPath, `{"add":"c"}`), 204, "")
	wantTypedValue(t, a, setPath, `["c"]`)
}

func TestBatchUpdates(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	WantResponse(t, Do(a, "PUT", "/types/plain/props", `{"props":{}}`, "Content-Type", "application/json"), 204, "")
	WantResponse(t, Do(a, "PUT", "/buckets/lww/props", `{"props":{"allow_mult":false}}`, "Content-Type", "application/json"), 204, "")
	const get, five = `"op":"get"`, `"op":"update","update":5`
	for _, test := range []struct {
		target, idempotencyKey string
		lines                  [][2]string // the fields of a line, and its status and a part of its result
	}{
		{"/types/counters/buckets/b/batch", "", [][2]string{
			{get, "404 not found"},
			{five + `,"request_id":"` + anyID + `"`, "204 "},
			{five + `,"request_id":"` + anyID + `"`, "204 "},
			{`"op":"update","update":6,"request_id":"` + anyID + `"`, "422 different operation"},
			{`"op":"update","update":"x"`, "400 Invalid operation"},
			{`"op":"update"`, "400 must have its operation"},
			{five + `,"value":"v"`, "400 must not have a value"},
			{five + `,"context":"AAAA"`, "400 must not have a context"},
			{`"op":"get","update":5`, "400 only a line"},
			{`"op":"put","value":"v"`, "409 does not accept plain values"},
			{get, `200 "type":"counter","value":5}`},
			{`"op":"update","update":1,"expires":"2999-01-01T00:00:00Z"`, "204 expires=2999"},
			{get, `200 "expires":"2999-01-01T00:00:00Z"`},
			{`"op":"delete"`, "204 "},
			{get, `404 "deleted":true`},
		}},
		{"/types/sets/buckets/b/batch?returnbody=true", "", [][2]string{
			{`"op":"update","update":{"add":"a"}`, `200 "type":"set","value":["a"]}`},
			{`"op":"update","update":{"remove":"b"}`, "412 not_present"},
			{`"op":"update","update":{"remove":"a"},"context":"AAAA"`, "400 corrupt"},
		}},
		{"/types/gsets/buckets/b/batch", "1", [][2]string{{`"op":"update","update":{"add":"a"}`, "204 "}, {`"op":"update","update":{}`, "400 only once"}}},
		{"/buckets/b/batch?returnbody=true", "1", [][2]string{{five, `200 "value":5}`}, {get, `200 "content_type":"application/riak_counter"`}}},
		{"/buckets/b/batch?returnbody=true", "1", [][2]string{{five, `200 "value":5}`}}},
		{"/buckets/lww/batch", "", [][2]string{{five, "409 allow_mult=true"}}},
		{"/types/plain/buckets/b/batch", "", [][2]string{{five, "403 is not a supported type"}}},
	} {
		body, headers := "", []string{"Content-Type", "application/x-ndjson"}
		for _, line := range test.lines {
			body += `{"key":"k",` + line[0] + "}\n"
		}
		if test.idempotencyKey != "" {
			headers = append(headers, "Idempotency-Key", test.idempotencyKey)
		}
		results := slices.Collect(strings.Lines(ReadText(t, Do(a, "POST", test.target, body, headers...))))
		if len(results) != len(test.lines) {
			t.Fatalf("%s: %q", test.target, results)
		}
		for i, line := range test.lines {
			status, text, _ := strings.Cut(line[1], " ")
			if got := results[i]; !json.Valid([]byte(got)) || !strings.Contains(got, `"status":`+status) || !strings.Contains(got, text) {
				t.Errorf("%s, line %d: got %s, want %s", test.target, i+1, got, line[1])
			}
		}
	}
}

func TestAWriterCreatesAnAutomaticType(t *testing.T) {
	g := NewAuthServer(t, auth.Require, 0)
	if _, err := g.Table.Merge(props.FlagNewCluster.Delta()); err != nil {
		t.Fatal(err)
	}
	WantResponse(t, g.DoAs("read", "POST", counterPath, "1", "Content-Type", "application/json"), 403, "-")
	WantResponse(t, g.DoAs("write", "POST", counterPath, "1", "Content-Type", "application/json"), 204, "")
}

func TestOnlyAnAdminCreatesABuiltInType(t *testing.T) {
	for _, request := range []struct {
		target, body, contentType string
		status                    int
	}{
		{counterPath, "1", "application/json", 204},
		{"/types/counters/buckets/b/batch", `{"op":"update","key":"k","update":1}`, "application/x-ndjson", 200},
	} {
		g := NewAuthServer(t, auth.Require, 0)
		update := func(token string) *http.Response {
			return g.DoAs(token, "POST", request.target, request.body, "Content-Type", request.contentType)
		}
		wantContains(t, update("read"), 403, "requires the write role")
		for _, token := range []string{"write", "owner"} {
			wantContains(t, update(token), 403, "Ask an administrator to create it once, with PUT /types/counters/props")
		}
		if g.Set().HasType("counters") || strings.Contains(g.Log.String(), "allowed") {
			t.Fatalf("the type exists, or the log has an allowed request: %s", &g.Log)
		}
		WantResponse(t, update("admin"), request.status, "-")
		WantResponse(t, update("write"), request.status, "-")
		update("read")
		wantContains(t, g.DoAs("read", "GET", counterPath, ""), 200, `"value":2}`)
		if n := strings.Count(g.Log.String(), "allowed"); n != 1 {
			t.Errorf("the audit log has %d allowed requests, want only the creation: %s", n, &g.Log)
		}
	}
}

func TestUpdateFailsIfItsBuiltInTypeTurnsOutDifferent(t *testing.T) {
	for _, test := range []struct {
		props  string // of the type that exists after the creation, or "" for none
		err    error
		status int
	}{
		{`{"datatype":"set"}`, nil, 409}, {`{}`, nil, 403}, {"", nil, 503}, {"", errors.New("planted"), 503},
	} {
		c := NewCluster(t)
		a := c.NewAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) {
			cfg.CreateBuiltInType = func(ctx context.Context, name string) error {
				if test.props == "" {
					return test.err
				}
				change, err := props.ParseTypeChange(name, []byte(`{"props":`+test.props+`}`))
				return cmp.Or(err, c.Apply(ctx, change))
			}
		})
		if r := postJSON(a, counterPath, "1"); r.StatusCode != test.status || len(c.Puts) > 0 {
			t.Errorf("%v: status %d after %d writes", test, r.StatusCode, len(c.Puts))
		}
	}
}

func TestDataTypesRespectTheMemoryBudgets(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	// The state is small enough to need no reservation, but its JSON is not.
	large := `{"add":"` + strings.Repeat(`\u0001`, 20<<10) + `"}`
	WantResponse(t, postJSON(a, setPath, large), 204, "")
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxBodies, cfg.MaxAnswers = 1<<20, 100<<10 })
	batch := func(line string) *http.Response {
		return Do(a, "POST", "/types/sets/buckets/b/batch?returnbody=true", line, "Content-Type", "application/x-ndjson")
	}
	wantContains(t, Do(a, "GET", setPath, ""), 503, "memory budget")
	wantContains(t, Do(a, "GET", objectPathOf(setPath)+"?format=json", ""), 503, "memory budget")
	wantContains(t, batch(`{"op":"get","key":"k"}`), 200, "memory budget")
	wantContains(t, postJSON(a, setPath+"?returnbody=true", `{"add":"b"}`), 503, "The write was stored.")
	wantContains(t, batch(`{"op":"update","key":"k","update":{"add":"c"}}`), 200, "The write was stored.")
	writes := len(c.Puts)
	wantContains(t, postJSON(a, setPath, large), 503, "memory budget for request bodies")
	wantContains(t, batch(`{"op":"update","key":"k","update":`+large+`}`), 200, "memory budget for request bodies")
	if bodies, responses := a.Router.BodyBudget.Used(), a.Router.ResponseBudget.Used(); len(c.Puts) != writes || bodies != 0 || responses != 0 {
		t.Errorf("%d more writes, and %d and %d bytes are still reserved", len(c.Puts)-writes, bodies, responses)
	}
}

func TestMissedQuorumOfAnUpdate(t *testing.T) {
	c := NewCluster(t)
	c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) {
		return quorum.PutResult{}, &quorum.UnsatisfiedError{Level: "W", Got: 1, Want: 2, Written: true, Receipt: quorum.Receipt{N: 3}}
	}
	wantContains(t, Do(c.NewAPI(t), "POST", likesPath, "1"), 503, "may still become visible.\nWith w=1")
}
