package buckets_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/data/scan"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// newScanningAPI returns an API whose slots are held by scans for the given time. Any other list takes a second, and returns names.
func newScanningAPI(t *testing.T, scanTime time.Duration, names []string) *API {
	c := NewCluster(t)
	c.StoreKeys("a", "b")
	end := time.Now().Add(scanTime)
	c.OnList = func(_ context.Context, q scan.Query, visit func([]string) error) error {
		if q.Bucket == "scanned" {
			time.Sleep(scanTime)
			return nil
		}
		isBounded := q.SmallPages && q.Limit > 0 && q.Limit <= 1001
		if !isBounded && time.Now().Before(end) {
			t.Errorf("a further scan has started: %+v", q)
		}
		time.Sleep(time.Second)
		return visit(names)
	}
	a := c.NewAPI(t)

	var scans sync.WaitGroup
	t.Cleanup(scans.Wait)
	for range maxLists {
		scans.Go(func() { Do(a, "GET", "/buckets/scanned/keys?keys=stream", "") })
	}
	synctest.Wait()
	return a
}

// slowReader takes a second for each part of a response.
type slowReader struct{ *httptest.ResponseRecorder }

func (r slowReader) Write(b []byte) (int, error) {
	time.Sleep(time.Second)
	r.Body.Reset()
	return r.ResponseRecorder.Write(b[max(0, len(b)-1000):])
}

// countEndings sends concurrent requests from slow readers, and counts the responses whose last part contains want.
func countEndings(a *API, clients int, path, want string) (count int) {
	endings := make(chan string)
	for range clients {
		go func() {
			w := slowReader{httptest.NewRecorder()}
			defer func() {
				if aborted := recover(); aborted != nil {
					w.Body.Reset()
				}
				endings <- w.Body.String()
			}()
			a.ServeHTTP(w, httptest.NewRequest("GET", "http://127.0.0.1"+path, nil))
		}()
	}

	for range clients {
		if strings.Contains(<-endings, want) {
			count++
		}
	}
	return count
}

func TestShortListsRunBesideScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newScanningAPI(t, time.Hour, []string{"a", "b"})
		for path, want := range map[string]string{
			"/v1/buckets/b/keys":             `{"keys":["a","b"]}`,
			"/v1/buckets/b/keys?limit=1":     `{"keys":["a"],"continuation"`,
			"/v1/buckets/b/keys?limit=5000":  `{"keys":["a","b"]}`,
			"/v1/buckets/b/keys?values=true": `{"key":"b","status":200`,
			"/v1/buckets":                    `{"buckets":["a","b"]}`,
			"/buckets/b/keys?keys=true":      `{"keys":["a","b"]}`,
			"/buckets/b/keys?keys=stream":    `{"keys":[]}`,
			"/buckets/b/keys?keys=count":     `{"count":2}`,
		} {
			if got := countEndings(a, 128, path, want); got != 128 {
				t.Errorf("%s: %d of 128 lists succeeded", path, got)
			}
		}
		WantResponse(t, Do(a, "GET", "/buckets/b/keys?keys=stream", ""), 200, `{"keys":["a","b"]}{"keys":[]}`)

		if refused := countEndings(a, 300, "/v1/buckets/b/keys", "overloaded"); refused != 300-256 {
			t.Errorf("%d of 300 lists were refused", refused)
		}
	})
}

func TestOnlyLongListsNeedASlot(t *testing.T) {
	for name, test := range map[string]struct {
		names, nameBytes int
		scanTime         time.Duration
		status           int
	}{
		"empty":               {0, 1, time.Hour, 200},
		"longest short list":  {1000, 1, time.Hour, 200},
		"too many names":      {1001, 1, time.Hour, 503},
		"too many bytes":      {100, 4000, time.Hour, 503},
		"a slot becomes free": {2000, 1, 1500 * time.Millisecond, 200},
	} {
		for _, form := range []string{"true", "stream"} {
			synctest.Test(t, func(t *testing.T) {
				a := newScanningAPI(t, test.scanTime, slices.Repeat([]string{strings.Repeat("x", test.nameBytes)}, test.names))
				r := Do(a, "GET", "/buckets/b/keys?keys="+form, "")
				listed := strings.Count(ReadText(t, r), `"x`)
				if r.StatusCode != test.status || test.status == 200 && listed != test.names {
					t.Errorf("%s, keys=%s: status %d with %d names", name, form, r.StatusCode, listed)
				}
			})
		}
	}
}

// The response budget has room for one value of each list, but not for all the values that the lists could read ahead.
func TestConcurrentListsWithValuesReadLessAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		for i := range 5 {
			key := ring.Key{Type: "default", Bucket: "b", Key: fmt.Sprint(i)}
			c.StoreDirectly(key, vclock.Write{Value: []byte(strings.Repeat("x", 100_000))})
		}
		a := c.NewAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxAnswers = 32 << 20 }) // A node with 512 MiB has 32 MiB.

		for _, path := range []string{"/v1/buckets/b/keys?values=true", "/v1/buckets/b/index/$key/0/9?values=true"} {
			if got := countEndings(a, 128, path, "]}\n"); got != 128 {
				t.Errorf("%s: %d of 128 lists succeeded", path, got)
			}
		}
	})
}
