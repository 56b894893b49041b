package buckets_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const maxLists = 8

func TestListResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		a := c.NewAPI(t)
		for _, path := range []string{"/buckets/b/keys", "/types/default/buckets/b/keys"} {
			WantResponse(t, Do(a, "GET", path, ""), 200, "{}\n")
			WantResponse(t, Do(a, "GET", path+"?keys=true", ""), 200, `{"keys":[]}`+"\n")
			WantResponse(t, Do(a, "GET", path+"?keys=stream", ""), 200, `{"keys":[]}`)
			WantResponse(t, Do(a, "GET", path+"?keys=count", ""), 200, `{"count":0}`+"\n")
		}
		WantResponse(t, Do(a, "GET", "/buckets?buckets=true", ""), 200, `{"buckets":[]}`+"\n")
		c.StoreKeys("a", "b", "c", "d", "e", "é\"\\\n<", "\x01\xff")
		c.StoreDirectly(ring.Key{Type: "default", Bucket: "b", Key: "gone"}, vclock.Write{Deleted: true})
		c.StoreDirectly(ring.Key{Type: "default", Bucket: "other", Key: "o"}, vclock.Write{})
		for _, test := range []struct{ path, body string }{
			{"/buckets/b/keys?keys=true&sort=true&start=a", `{"keys":["a","b","c","d","e","é\"\\\n<"]}` + "\n"},
			{"/buckets/b/keys?keys=true&sort=true&encoding=url", `{"keys":["%01%FF","a","b","c","d","e","%C3%A9%22%5C%0A%3C"]}` + "\n"},
			{"/buckets/b/keys/?keys=TRUE&sort=True&start=b&prefix=", `{"keys":["b","c","d","e","é\"\\\n<"]}` + "\n"},
			{"/buckets/b/keys?keys=true&prefix=%01%ff&encoding=url", `{"keys":["%01%FF"]}` + "\n"},
			{"/buckets/b/keys?keys=true&prefix=%C3", `{"keys":["é\"\\\n<"]}` + "\n"},
			{"/buckets/b/keys?keys=stream&sort=true&start=a&prefix=", `{"keys":["a"]}{"keys":["b","c","d","e","é\"\\\n<"]}{"keys":[]}`},
			{"/buckets/b/keys?keys=count", `{"count":7}` + "\n"},
			{"/buckets/b/keys?keys=count&start=c", `{"count":4}` + "\n"},
			{"/buckets/b/keys?keys=false", "{}\n"},
			{"/buckets/b/keys?buckets=true", "{}\n"},
			{"/buckets", `{"buckets":[]}` + "\n"},
			{"/buckets?keys=true", `{"buckets":[]}` + "\n"},
			{"/buckets?buckets=true&sort=true", `{"buckets":["b","other"]}` + "\n"},
			{"/types/default/buckets?buckets=stream&sort=true", `{"buckets":["b","other"]}{"buckets":[]}`},
			{"/buckets?buckets=count&prefix=o", `{"count":1}` + "\n"},
		} {
			r := WantResponse(t, Do(a, "GET", test.path, ""), 200, test.body)
			if r.Header.Get("Content-Type") != "application/json" {
				t.Errorf("%s: %v", test.path, r.Header)
			}
		}
		var keys struct{ Keys []string }
		GetJSON(t, a, "/buckets/b/keys?keys=true&encoding=url", &keys)
		if len(keys.Keys) != 7 {
			t.Errorf("got %q", keys.Keys)
		}
	})
}

// Invalid list requests are rejected without calling the lister.
func TestInvalidListRequests(t *testing.T) {
	c := NewCluster(t)
	c.OnList = func(context.Context, scan.Query, func([]string) error) error {
		t.Error("listed")
		return nil
	}
	a := c.NewAPI(t)
	for _, test := range []struct {
		path, text string
		status     int
	}{
		{"/buckets/b/keys?keys=maybe", "keys query parameter must be 'true', 'stream' or 'count'", 400},
		{"/buckets?buckets=1", "buckets query parameter must be 'true', 'stream' or 'count'", 400},
		{"/buckets/b/keys?timeout=abc", `Bad timeout value "abc". ` + TimeoutHint, 400},
		{"/buckets/b/keys?keys=true&timeout=", `Bad timeout value "". ` + TimeoutHint, 400},
		{"/buckets?buckets=true&sort=x&limit=0", "sort query parameter must be true or false; limit query parameter must be a positive integer", 400},
		{"/buckets?buckets=true&limit=-1", "limit query parameter must be a positive integer", 400},
		{"/buckets?buckets=true&limit=99999999999", "limit query parameter must be a positive integer", 400},
		{"/buckets/b/keys?keys=count&limit=3", "limit query parameter cannot be used with keys=count", 400},
		{"/buckets/b/keys?keys=count&continuation=x", "continuation query parameter cannot be used with keys=count", 400},
		{"/buckets/b/keys?keys=true&encoding=json", "encoding query parameter must be 'url'", 400},
		{"/buckets/b/keys?keys=true&prefix=%zz", "Malformed percent-encoding in the query", 400},
		{"/buckets/b/keys?keys=true&start=" + strings.Repeat("x", 4097), "start query parameter is longer than the maximum name length of 4096 bytes", 400},
		{"/types/nope/buckets/b/keys?keys=true", "Unknown bucket type: nope", 404},
		{"/types/nope/buckets?buckets=true", "Unknown bucket type: nope", 404},
		{"/types/nope/buckets", "Unknown bucket type: nope", 404},
	} {
		r := Do(a, "GET", test.path, "")
		var body struct{ Error string }
		if err := json.Unmarshal([]byte(ReadText(t, r)), &body); err != nil || r.StatusCode != test.status || body.Error != test.text {
			t.Errorf("%s: got %d %q %v, want %d %q", test.path, r.StatusCode, body.Error, err, test.status, test.text)
		}
	}
	for _, path := range []string{"/buckets/b/keys?keys=true", "/buckets?buckets=stream", "/riak/b?keys=true"} {
		r := WantResponse(t, Do(a, "HEAD", path, ""), 200, "")
		if r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("HEAD %s: %v", path, r.Header)
		}
	}
	for path, allow := range map[string]string{"/buckets": "HEAD, GET", "/riak": "HEAD, GET", "/riak/b": "HEAD, GET, POST, PUT"} {
		if r := WantResponse(t, Do(a, "DELETE", path, ""), 405, "-"); r.Header.Get("Allow") != allow {
			t.Errorf("%s: Allow %q", path, r.Header.Get("Allow"))
		}
	}
	if r := WantResponse(t, Do(a, "PUT", "/buckets/b/keys", ""), 405, "-"); r.Header.Get("Allow") != "HEAD, GET, POST, DELETE" {
		t.Errorf("the list of keys allows %q", r.Header.Get("Allow"))
	}
}

// The request's parameters are passed to the lister.
func TestListQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		var got scan.Query
		var left time.Duration
		c.OnList = func(ctx context.Context, q scan.Query, _ func([]string) error) error {
			deadline, _ := ctx.Deadline()
			got, left = q, time.Until(deadline).Round(time.Second)
			return nil
		}
		a := c.NewAPI(t)
		WantResponse(t, Do(a, "PUT", "/buckets/one/props", `{"props":{"n_val":1}}`, "Content-Type", "application/json"), 204, "")
		for _, test := range []struct {
			path    string
			query   scan.Query
			timeout time.Duration
		}{
			{"/buckets/b/keys?keys=true", scan.Query{Type: "default", Bucket: "b"}, 8 * time.Minute},
			{"/buckets/one/keys?keys=stream", scan.Query{Type: "default", Bucket: "one"}, 8 * time.Minute},
			{"/buckets?buckets=true", scan.Query{Type: "default", N: 1}, 5 * time.Minute},
			{"/buckets/a%2Fb/keys?keys=count&prefix=p+q&start=s%00&timeout=90000", scan.Query{Type: "default", Bucket: "a/b", Prefix: "p q", Start: "s\x00"}, 90 * time.Second},
			{"/buckets/b/keys?keys=true&limit=10&timeout=99999999", scan.Query{Type: "default", Bucket: "b", Limit: 11, Sorted: true}, time.Hour},
			{"/riak/b?keys=stream&sort=true&sort=false&timeout=0", scan.Query{Type: "default", Bucket: "b", Sorted: true}, 0},
			{"/buckets/b/keys?keys=true&partial=true", scan.Query{Type: "default", Bucket: "b", Gaps: coverage.Gaps{}}, 8 * time.Minute},
			{"/riak?buckets=true&sort=default", scan.Query{Type: "default", N: 1}, 5 * time.Minute},
		} {
			WantResponse(t, Do(a, "GET", test.path, ""), 200, "-")
			if !reflect.DeepEqual(got, test.query) || left != test.timeout {
				t.Errorf("%s: got %+v %v, want %+v %v", test.path, got, left, test.query, test.timeout)
			}
		}
	})
}

// A list that fails before its first byte gets an error status.
func TestListFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		a := c.NewAPI(t)
		away := coverage.Of([]int{1}).Without(1, "n2 is away")
		for _, test := range []struct {
			err    error
			status int
			text   string
			retry  bool
		}{
			{&scan.IncompleteError{Gaps: coverage.Gaps{3: away, 4: away, 9: away}, Total: 16}, 503,
				"partitions 3-4, 9 (of 16) cannot be listed completely at the moment: n2 is away; add partial=true to accept that", true},
			{fmt.Errorf("list: %w", context.DeadlineExceeded), 503, "timeout", false},
			{context.Canceled, 499, "the client closed the connection", false},
			{scan.ErrNoRing, 503, "this node is not ready: it has not joined a cluster yet; wait until /readyz returns 200", true},
			{scan.ErrClosed, 503, "the node is shutting down", true},
			{errors.New("odd"), 503, "odd", true},
		} {
			c.OnList = func(context.Context, scan.Query, func([]string) error) error { return test.err }
			for _, path := range []string{"/buckets/b/keys?keys=true", "/buckets/b/keys?keys=stream", "/buckets/b/keys?keys=count", "/riak/b?keys=stream"} {
				r := Do(a, "GET", path, "")
				var body struct{ Error string }
				if err := json.Unmarshal([]byte(ReadText(t, r)), &body); err != nil || r.StatusCode != test.status || body.Error != test.text ||
					(r.Header.Get("Retry-After") == "1") != test.retry {
					t.Errorf("%v: %s: got %d %q %v %v", test.err, path, r.StatusCode, body.Error, r.Header, err)
				}
			}
		}
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Lister = nil })
		WantResponse(t, Do(a, "GET", "/buckets/b/keys?keys=true", ""), 503, "-")
	})
}

// listAllPages follows the continuations of a list, and returns all names. It calls between after
// each page except the last.
func listAllPages(t *testing.T, a *API, path, noun string, between func()) (names []string) {
	t.Helper()
	next := ""
	for range 100 {
		r := Do(a, "GET", path+next, "")
		if r.StatusCode != 200 {
			t.Fatalf("%s: %d %s", path+next, r.StatusCode, ReadText(t, r))
		}
		continuation := ""
		for d := json.NewDecoder(strings.NewReader(ReadText(t, r))); d.More(); {
			var o map[string]json.RawMessage
			var part []string
			if err := d.Decode(&o); err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal(o[noun], &part); err != nil {
				t.Fatal(err)
			}
			names = append(names, part...)
			if o["continuation"] != nil {
				if err := json.Unmarshal(o["continuation"], &continuation); err != nil || url.QueryEscape(continuation) != continuation {
					t.Fatalf("%s: %v", o["continuation"], err)
				}
				if d.More() {
					t.Fatal("a continuation before the end")
				}
			}
		}
		if continuation == "" {
			return names
		}
		next = "&continuation=" + continuation
		between()
	}
	t.Fatal("no end")
	return nil
}

// The pages of a list add up to the whole list for any page size. A name that exists throughout
// appears exactly once, even if other names are added or deleted.
func TestListPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		a := c.NewAPI(t)
		keys := []string{"\x00", "\x00\x00", "a", "a\x00", "ab", "b", "b\xff", "b\xff\xff", "c", "c" + strings.Repeat("x", 200), "d"}
		slices.Sort(keys)
		c.StoreKeys(keys...)
		shown := func(keys []string) (s []string) {
			for _, k := range keys {
				s = append(s, web.EncodeSegment(k))
			}
			return s
		}
		for limit := 1; limit <= len(keys)+1; limit++ {
			for _, form := range []string{"true", "stream"} {
				for start := range keys {
					path := fmt.Sprintf("/buckets/b/keys?keys=%s&limit=%d&encoding=url&start=%s", form, limit, url.QueryEscape(keys[start]))
					if got := listAllPages(t, a, path, "keys", func() {}); !slices.Equal(got, shown(keys[start:])) {
						t.Fatalf("%s: got %q", path, got)
					}
				}
			}
		}
		if got := listAllPages(t, a, "/buckets/b/keys?keys=true&limit=2&prefix=b&encoding=url", "keys", func() {}); !slices.Equal(got, shown(keys[5:8])) {
			t.Errorf("got %q", got)
		}
		// With both start and a continuation, the later position applies.
		after := continuationAfter(t, a, "ab")
		for start, first := range map[string]string{"a": "b", "c": "c"} {
			WantResponse(t, Do(a, "GET", "/buckets/b/keys?keys=true&limit=1&start="+start+"&continuation="+after, ""), 200,
				`{"keys":["`+first+`"],"continuation":"`+continuationAfter(t, a, first)+`"}`+"\n")
		}
		n := 0
		got := listAllPages(t, a, "/riak/b?keys=true&limit=3&encoding=url", "keys", func() {
			n++
			c.StoreKeys(fmt.Sprint("a/", n), fmt.Sprint("z", n))
			Do(a, "DELETE", "/buckets/b/keys/c", "")
		})
		for _, k := range keys {
			if k != "c" && !slices.Contains(got, web.EncodeSegment(k)) {
				t.Errorf("%q is missing", k)
			}
		}
		if len(slices.Compact(slices.Sorted(slices.Values(got)))) != len(got) {
			t.Errorf("a name came twice: %q", got)
		}
	})
}

// A long list beyond the node's limit gets 503, until another list finishes.
func TestConcurrentListLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		started, release := make(chan struct{}), make(chan struct{})
		c.OnList = func(_ context.Context, q scan.Query, visit func([]string) error) error {
			if q.Limit > 0 { // The node checks whether the list is short.
				return visit(make([]string, q.Limit))
			}
			started <- struct{}{}
			<-release
			return nil
		}
		a := c.NewAPI(t)
		done := make(chan int)
		forms := []string{"true", "stream", "count"}
		for i := range maxLists {
			go func() { done <- Do(a, "GET", "/buckets/b/keys?keys="+forms[i%3], "").StatusCode }()
			<-started
		}
		r := WantResponse(t, Do(a, "GET", "/buckets?buckets=true", ""), 503, `{"error":"this node is already running its maximum of 8 lists; try again later"}`+"\n")
		if r.Header.Get("Retry-After") != "1" {
			t.Errorf("%v", r.Header)
		}
		WantResponse(t, Do(a, "GET", "/buckets/b/keys", ""), 200, "{}\n") // This request lists nothing.
		release <- struct{}{}
		if status := <-done; status != 200 {
			t.Errorf("status %d", status)
		}
		go func() { done <- Do(a, "GET", "/buckets?buckets=true", "").StatusCode }()
		<-started
		close(release)
		for range maxLists {
			if status := <-done; status != http.StatusOK {
				t.Errorf("status %d", status)
			}
		}
	})
}

// continuationAfter returns the continuation of a page that ends with key, which must exist in bucket b
// and must not be the last key.
func continuationAfter(t *testing.T, a *API, key string) string {
	t.Helper()
	var page struct{ Continuation string }
	GetJSON(t, a, "/buckets/b/keys?keys=true&limit=1&start="+key, &page)
	if page.Continuation == "" {
		t.Fatalf("no continuation after %q", key)
	}
	return page.Continuation
}

func TestContinuationOfAnotherListIsRejected(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	c.StoreKeys("x", "y")
	continuation := continuationAfter(t, a, "x")
	r := WantResponse(t, Do(a, "GET", "/buckets/other/keys?keys=true&continuation="+continuation, ""), 400, "-")
	if r.Header.Get("Content-Type") != "application/json" {
		t.Errorf("%v", r.Header)
	}
	WantResponse(t, Do(a, "GET", "/buckets/b/keys?keys=true&continuation="+continuation, ""), 200, `{"keys":["y"]}`+"\n")
}
