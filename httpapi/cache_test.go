package httpapi_test

import (
	"bufio"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/server/httpserver"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/rawhttp"
)

func TestV1ResponsesMustBeRevalidated(t *testing.T) {
	for _, disableFastPath := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a := NewCluster(t).NewAPI(t)
			const counter = "/v1/types/counters/buckets/b/datatypes/"
			WantResponse(t, Do(a, "PUT", v1Key, "old"), 204, "")
			WantResponse(t, Do(a, "POST", counter+"k", "1"), 204, "")
			l, s := rawhttp.Listen(), httpserver.New(a, httpserver.Config{DisableFastPath: disableFastPath})
			done := make(chan error, 1)
			go func() { done <- s.Serve(l) }()
			defer func() { s.Close(); <-done }()
			get := func(path, header string, status int) *http.Response {
				t.Helper()
				conn := l.Dial()
				defer conn.Close()
				r, _ := rawhttp.Exchange(t, conn, bufio.NewReader(conn), "GET "+path+" HTTP/1.1\r\nHost: x\r\n"+header+"\r\n")
				if got := r.Header["Cache-Control"]; r.StatusCode != status || len(got) != 1 || got[0] != "no-cache" {
					t.Errorf("%s returns %d with Cache-Control %q, want %d with no-cache", path, r.StatusCode, got, status)
				}
				return r
			}
			for status, paths := range map[int][]string{
				200: {v1Key, counter + "k", "/v1/buckets", "/v1/buckets/b/keys", "/v1/buckets/b/keys?keys=stream",
					"/v1/buckets/b/keys?values=true", "/v1/buckets/b/props", "/v1/types"},
				301: {"/v1/types/default/buckets/b/datatypes/k"},
				404: {v1Key + "/missing", counter + "missing", "/v1/buckets/b/counters/missing", "/v1/types/missing/buckets"},
			} {
				for _, path := range paths {
					get(path, "", status)
				}
			}
			condition := "If-None-Match: " + get(v1Key, "", 200).Header.Get("ETag") + "\r\n"
			get(v1Key, condition, 304)
			WantResponse(t, Do(a, "PUT", v1Key, "new"), 204, "")
			get(v1Key, condition, 200)
		})
	}
}

// A 304 replaces only the headers of a cached response, and another cluster assigns the same versions again.
func TestCachesStoreOnlyWhatTheyCanRevalidate(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		ordinary := NewCluster(t).NewAPI(t)
		Put(t, ordinary, KeyPath, "v")
		registers := NewRegisterAPI(t).API
		Put(t, registers, ConsistentKey, "v")

		for path, a := range map[string]*API{KeyPath + "?format=json": ordinary, ConsistentKey: registers, ConsistentKey + "?format=json": registers} {
			for _, headers := range [][]string{nil, {"X-Cartwheel-Session", "new"}} {
				read := WantResponse(t, Do(a, "GET", prefix+path, "", headers...), 200, "-")
				if got := read.Header.Get("Cache-Control"); got != "no-store" {
					t.Errorf("%s with the headers %q has Cache-Control %q, want no-store", path, headers, got)
				}
				WantResponse(t, Do(a, "GET", prefix+path, "", "If-None-Match", ETagOf(read)), 304, "")
			}
		}
	})
}

func TestNotModifiedRepeatsVary(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for _, status := range []int{200, 300} {
		Put(t, a, KeyPath, "v")
		full := WantResponse(t, Do(a, "GET", KeyPath, ""), status, "-")
		repeated := WantResponse(t, Do(a, "GET", KeyPath, "", "If-None-Match", ETagOf(full)), 304, "")
		if got, want := repeated.Header.Get("Vary"), full.Header.Get("Vary"); got != want {
			t.Errorf("the 304 after a %d has Vary %q, want %q", status, got, want)
		}
	}
}

func TestV1DatesNeverValidateAStaleValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ordinary, registers := NewCluster(t).NewAPI(t), NewRegisterAPI(t).API
		for path, a := range map[string]*API{v1Key: ordinary, "/v1" + ConsistentKey: registers} {
			second := time.Now().UTC().Format(http.TimeFormat)
			Put(t, a, path, "old")
			if date := Do(a, "GET", path, "").Header.Get("Last-Modified"); date != "" {
				t.Errorf("%s has Last-Modified %s, although another write can follow in that second", path, date)
			}

			Put(t, a, path, "new")
			time.Sleep(time.Second)
			r := WantResponse(t, Do(a, "GET", path, "", "If-Modified-Since", second), 200, "new")
			if date := r.Header.Get("Last-Modified"); date != second {
				t.Errorf("%s has Last-Modified %q after a second, want %s", path, date, second)
			}
			wantParts(t, Do(a, "GET", path+"?format=json", "", "If-Modified-Since", second), 200, `"value":"new"`)
			WantResponse(t, Do(a, "GET", path, "", "If-None-Match", ETagOf(r)), 304, "")
		}
	})
}
