//go:build browser

package ui

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
)

// largeBucket serves the bucket b with the keys k000 to k999, and records which keys the console requests.
type largeBucket struct {
	mu                   sync.Mutex
	inFlight, mostAtOnce int
	explained, read      map[string]int
}

// Keys of largeBucket that behave unusually.
const (
	hugeKey    = "k001" // its size is 1 MiB
	endlessKey = "k002" // its size is small, but its response never ends, like a compressed value that expands enormously
	failingKey = "k003" // it cannot be inspected
)

func (l *largeBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch key := r.FormValue("key"); {
	case r.URL.Path == "/v1/buckets/b/keys":
		l.list(w, r)
	case r.URL.Path == "/cluster/explain":
		l.track(l.explained, key)
		size := 5
		switch key {
		case failingKey:
			http.Error(w, "overloaded", http.StatusServiceUnavailable)
			return
		case hugeKey:
			size = 1 << 20
		}
		_, _ = fmt.Fprintf(w, `{"owners": [{"siblings": [{"vtag": "v", "dot": {}, "bytes": %d, "content_type": "text/plain"}]}]}`, size)
	case strings.HasPrefix(r.URL.Path, "/v1/buckets/b/keys/"):
		key = path.Base(r.URL.Path)
		l.track(l.read, key)
		w.Header().Set("X-Cartwheel-Receipt", "replicas=3 primaries=3 n=3")
		_, _ = io.WriteString(w, "value of "+key)
		if key == endlessKey {
			_, _ = io.WriteString(w, strings.Repeat("x", 4096))
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	default:
		(&fakeNode{nVal: 3}).ServeHTTP(w, r)
	}
}

// track counts a request for a key, and delays it so that concurrent requests overlap.
func (l *largeBucket) track(requests map[string]int, key string) {
	l.mu.Lock()
	requests[key]++
	l.inFlight++
	l.mostAtOnce = max(l.mostAtOnce, l.inFlight)
	l.mu.Unlock()
	<-time.After(40 * time.Millisecond)
	l.mu.Lock()
	l.inFlight--
	l.mu.Unlock()
}

func (l *largeBucket) list(w http.ResponseWriter, r *http.Request) {
	limit, err := strconv.Atoi(r.FormValue("limit"))
	if err != nil || r.FormValue("prefix") != "" {
		http.Error(w, `{"error": "too few owners are up"}`, http.StatusServiceUnavailable)
		return
	}
	first, _ := strconv.Atoi(r.FormValue("continuation")) // 0 on the first page
	var keys []string
	for i := first; i < min(1000, first+limit); i++ {
		keys = append(keys, fmt.Sprintf("k%03d", i))
	}
	if err := json.NewEncoder(w).Encode(map[string]any{"keys": keys, "continuation": strconv.Itoa(first + limit)}); err != nil {
		panic(err)
	}
}

// enter changes a form field as a user would.
func enter(b *browser.Browser, selector, value string) {
	b.WaitUntil(selector, fmt.Sprintf(`(() => {
	  const field = document.querySelector(%q);
	  field.value = %q;
	  return field.dispatchEvent(new Event("input")) && field.dispatchEvent(new Event("change"));
	})()`, selector, value), waitTimeout)
}

// The table of keys loads one page, with a few requests at a time, and never downloads a large value.
func TestKeyTableIsBounded(t *testing.T) {
	bucket := &largeBucket{explained: map[string]int{}, read: map[string]int{}}
	s := httptest.NewServer(bucket)
	defer s.Close()
	defer s.CloseClientConnections()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", "header nav")
	b.WaitUntil("all rows", `!document.querySelector(".keys").textContent.includes("Loading")`, waitTimeout)
	expectText(b, row("k024"), "5 B", "value of k024")
	expectText(b, row(hugeKey), "1.0 MiB", "Too large to preview")
	expectText(b, row(endlessKey), "value of "+endlessKey, "xxx…")
	expectText(b, row(failingKey), "Could not be loaded: overloaded")
	bucket.mu.Lock()
	if len(bucket.explained) != 25 || bucket.explained["k000"] != 1 || bucket.read[hugeKey] != 0 || bucket.mostAtOnce > 3 {
		t.Errorf("up to %d requests at once; explained %v; read %v", bucket.mostAtOnce, bucket.explained, bucket.read)
	}
	bucket.mu.Unlock()

	press(t, b, "Next")
	expectText(b, row("k049"), "value of k049")
	b.WaitUntil("one page of rows", `document.querySelectorAll(".keys tbody tr").length === 25`, waitTimeout)
	press(t, b, "Previous")
	expectText(b, row("k000"), "value of k000")
	enter(b, ".toolbar input", "k")
	press(t, b, "Filter")
	expectText(b, ".missing", "The keys could not be listed: too few owners are up")
	b.WaitUntil("no outdated rows", `!document.querySelector(".keys")`, waitTimeout)
}

// A write keeps the expiry time of the value that it replaces, unless the user clears that option or enters a TTL.
func TestWriteOptions(t *testing.T) {
	const path, expires = "/v1/buckets/b/keys/k", "2099-01-01T00:00:00Z"
	n := &fakeNode{values: map[string]*storedValue{path: {body: "text", header: http.Header{"X-Cartwheel-Expires": {expires}}}}}
	s := httptest.NewServer(n)
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b/k", "header nav")
	writes := 0
	expectWrite := func(wantQuery, wantExpires string) {
		t.Helper()
		press(t, b, "Write")
		press(t, b, "Replace")
		writes++
		expectText(b, ".editor .command", "/v1/buckets/", fmt.Sprint("X-Cartwheel-Context: c", writes))
		n.withLock(func() {
			if v := n.values[path]; v.query != wantQuery || v.header.Get("X-Cartwheel-Expires") != wantExpires {
				t.Errorf("write %d has the query %q and the headers %v", writes, v.query, v.header)
			}
		})
	}
	expectWrite("", expires)
	browser.Eval[bool](b, `document.querySelector(".editor .check input").click() || true`)
	expectWrite("", "")

	enter(b, ".editor [name=ttl]", "a while")
	b.WaitUntil("a disabled button", `document.querySelector(".editor .error") && document.querySelector(".editor .main").disabled`, waitTimeout)
	enter(b, ".editor [name=ttl]", "1h30m")
	enter(b, ".editor [name=w]", "1")
	enter(b, ".editor [name=dw]", "all")
	expectText(b, ".editor .command", "?w=1&dw=all", "X-Cartwheel-Expires: +1h30m")
	expectWrite("w=1&dw=all", "+1h30m")

	browser.Eval[bool](b, `[...document.querySelectorAll(".editor .check input")].at(-1).click() || true`)
	press(t, b, "Write")
	expectText(b, "dialog", "also replaces values that you have not seen")
}

// A page of buckets continues from one type to the next, and names each type that cannot be listed.
func TestBucketsOfAllTypesAreListed(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/types":
			_, _ = io.WriteString(w, `{"types": ["default", "<i>broken", "sets"]}`)
		case "/v1/buckets":
			_, _ = io.WriteString(w, `{"buckets": [`+strings.Repeat(`"b",`, 23)+`"b"]}`)
		case "/v1/types/<i>broken/buckets":
			http.Error(w, "too few owners are up", http.StatusServiceUnavailable)
		case "/v1/types/sets/buckets":
			if r.FormValue("continuation") == "more" {
				_, _ = io.WriteString(w, `{"buckets": ["tags"]}`)
			} else if r.FormValue("limit") == "1" {
				_, _ = io.WriteString(w, `{"buckets": ["carts"], "continuation": "more"}`)
			}
		default:
			(&fakeNode{nVal: 3}).ServeHTTP(w, r)
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data", "header nav")
	expectText(b, "a[href='#/data/carts?type=sets']", "carts")
	expectText(b, ".missing", "The buckets of the type “<i>broken” could not be listed: too few owners are up")
	press(t, b, "Next")
	expectText(b, row("tags"), "sets")
	expectText(b, ".pager", "Buckets 26 to 26")
}

func TestListThatMayMissWritesIsShownWithItsGaps(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/v1/buckets/b/keys":
			(&fakeNode{nVal: 3}).ServeHTTP(w, r)
		case r.FormValue("partial") != "true":
			http.Error(w, `{"status": 503, "code": "may_miss_writes", "error": "n3 is down"}`, http.StatusServiceUnavailable)
		default:
			_, _ = io.WriteString(w, `{"keys": ["k"], "count": 1, "gaps": [{"partition": 3, "reason": "n3 is down"}]}`)
		}
	}))
	defer s.Close()

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", "header nav")
	expectText(b, ".missing", "The list of keys may lack recent writes and deletes: n3 is down.")
	expectText(b, ".keys", "k")

	press(t, b, "Count all")
	expectText(b, ".pager", "The count may lack recent writes and deletes: n3 is down.")
}
