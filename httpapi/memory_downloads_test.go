package httpapi_test

import (
	"context"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"cartwheel/httpapi"
	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/quorum"
)

// newDownloadAPI returns an API with the given response budget, and the largest value at v1Key.
func newDownloadAPI(t *testing.T, budget int64) (a *API, value string) {
	_, a = newSmallAPI(t)
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxAnswers = budget })
	allowLargestValues(t, a)

	value = strings.Repeat("0123456789", valuesize.MaxLimit/10)
	Put(t, a, KeyPath, value)
	return a, value
}

func getRequest(path, headers string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: x\r\n" + headers + "\r\n"
}

// stallDownload sends a request, and never reads the response.
func stallDownload(t *testing.T, l *rawhttp.Listener, request string) net.Conn {
	c := l.Dial()
	if _, err := io.WriteString(c, request); err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * roundTrip)
	return c
}

func TestStalledDownloadsDelayNoShortResponse(t *testing.T) {
	longtest.Heavy(t)
	const line = `{"op":"get","key":"k"}`
	for name, test := range map[string]struct {
		memory  int64
		request string
	}{
		"small node":   {256 << 20, getRequest(v1Key, "")},
		"large node":   {4 << 30, getRequest(v1Key, "")},
		"long ranges":  {256 << 20, getRequest(v1Key, "Range: bytes=5-\r\n")},
		"stale caches": {256 << 20, getRequest(v1Key, "If-None-Match: \"old\"\r\n")},
		"batches":      {256 << 20, batchRequest("", len(line)) + line},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limit := memlimit.Divide(test.memory).Responses
				a, _ := newDownloadAPI(t, limit)
				Put(t, a, KeyPath+"2", valueNeedingMemory)
				l, budget := serve(t, a), &a.Router.ResponseBudget
				for range limit/valuesize.MaxLimit + 1 {
					defer stallDownload(t, l, test.request).Close()
				}
				if budget.Waiting() == 0 || budget.Used() > limit || a.Router.BodyBudget.Used() > 0 {
					t.Errorf("%d downloads wait, and the others hold %d bytes", budget.Waiting(), budget.Used())
				}

				wantShortResponses(t, a)

				time.Sleep(web.TimeToRead(2 * valuesize.MaxLimit))
				if budget.Used() > 0 {
					t.Errorf("the stalled clients still hold %d bytes", budget.Used())
				}
			})
		})
	}
}

// wantShortResponses sends concurrent requests that may wait for each other, but for no download.
func wantShortResponses(t *testing.T, a *API) {
	start := time.Now()
	etag := ETagOf(Do(a, "HEAD", v1Key, ""))

	var probes sync.WaitGroup
	probe := func(status, length int, method, path string, headers ...string) {
		probes.Go(func() {
			r := Do(a, method, path, "", headers...)
			n := len(ReadText(t, r))
			if r.StatusCode != status || status < 400 && n != length || time.Since(start) > 20*roundTrip {
				t.Errorf("%s %s %v got %d with %d bytes after %v", method, path, headers, r.StatusCode, n, time.Since(start))
			}
		})
	}
	probe(200, len(valueNeedingMemory), "GET", v1Key+"2")
	probe(200, 0, "HEAD", v1Key)
	probe(304, 0, "GET", v1Key, "If-None-Match", etag)
	probe(304, 0, "GET", v1Key+"?format=json", "If-None-Match", "W/"+etag)
	probe(412, 0, "GET", v1Key, "If-Match", `"old"`)
	probe(206, 10, "GET", v1Key, "Range", "bytes=0-9", "Accept-Encoding", "gzip")
	probe(206, 1<<20, "GET", v1Key, "Range", "bytes=-1048576", "If-Range", etag)
	probe(416, 0, "GET", v1Key, "Range", "bytes=9000000-")
	probes.Wait()
}

// copyingCoordinator gives a read its own copy of the value, whose lifetime the test can watch.
type copyingCoordinator struct {
	chargingCoordinator
	values chan weak.Pointer[byte]
}

func (c copyingCoordinator) Get(ctx context.Context, r quorum.GetRequest) (quorum.GetResult, error) {
	got, err := c.chargingCoordinator.Get(ctx, r)
	got.Object.Siblings = slices.Clone(got.Object.Siblings)
	sibling := &got.Object.Siblings[0]
	sibling.Value = slices.Clone(sibling.Value)
	c.values <- weak.Make(&sibling.Value[0])
	return got, err
}

func TestShortRangeHoldsOnlyItsOwnBytes(t *testing.T) {
	longtest.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		a, value := newDownloadAPI(t, smallBudget)
		WantResponse(t, Do(a, "GET", v1Key, "", "Range", "bytes=3-14"), 206, value[3:15])

		values := make(chan weak.Pointer[byte], 1)
		a.Reconfigure(t, func(cfg *httpapi.Config) {
			cfg.Coordinator = copyingCoordinator{cfg.Coordinator.(chargingCoordinator), values}
		})
		defer stallDownload(t, serve(t, a), getRequest(v1Key, "Range: bytes=0-499999\r\n")).Close()
		if used := a.Router.ResponseBudget.Used(); used != 500_000 {
			t.Errorf("the range holds %d bytes", used)
		}

		runtime.GC()
		if (<-values).Value() != nil {
			t.Error("the whole value is still in memory")
		}
	})
}

// The request first waits as a lookup, finds that the value has changed, and then waits as a download.
func TestFailedRevalidationWaitsAsDownload(t *testing.T) {
	longtest.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		a, value := newDownloadAPI(t, smallBudget)
		budget := &a.Router.ResponseBudget
		downloads := budget.NewReservation()
		downloads.Resize(2 * valuesize.MaxLimit)
		time.AfterFunc(5*time.Second, downloads.Release)
		exhaust(budget, time.Second)

		start := time.Now()
		got := ReadText(t, Do(a, "GET", v1Key, "", "If-None-Match", `"old"`))
		if took := time.Since(start); got != value || took != 5*time.Second+roundTrip {
			t.Errorf("got %.100q after %v", got, took)
		}
	})
}
