package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/quorum"
)

// Clients that request large objects without reading them hold a bounded amount of memory for a
// bounded time. Meanwhile, further large reads wait until their timeout, and small reads succeed.
func TestResponseMemoryIsBounded(t *testing.T) {
	for _, leave := range []string{"clients disconnect", "clients time out"} {
		synctest.Test(t, func(t *testing.T) {
			cl := NewCluster(t)
			a := cl.NewAPI(t)
			a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxAnswers = 1 << 20 })
			for key, size := range map[string]int{"large": 300 << 10, "small": 1000} {
				WantResponse(t, Do(a, "PUT", "/buckets/b/keys/"+key, strings.Repeat("v", size), "Content-Type", "a/b"), 204, "")
			}
			l := serve(t, a)
			get := func(key string) (*http.Response, string) {
				c := l.Dial()
				defer c.Close()
				return rawhttp.Exchange(t, c, bufio.NewReader(c), "GET /buckets/b/keys/"+key+" HTTP/1.1\r\nHost: x\r\n\r\n")
			}
			var slow []net.Conn
			for range 3 {
				c := l.Dial()
				defer c.Close()
				if _, err := io.WriteString(c, "GET /buckets/b/keys/large HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
					t.Fatal(err)
				}
				slow = append(slow, c)
			}
			synctest.Wait()
			if r, body := get("large?timeout=1000"); r.StatusCode != 503 || r.Header.Get("Retry-After") != "1" || r.Header.Get("ETag") != "" || body != web.OutOfMemory().Text {
				t.Errorf("another large object: %d %v %q", r.StatusCode, r.Header, body)
			}
			if r, _ := get("small"); r.StatusCode != 200 {
				t.Errorf("a small object: %d", r.StatusCode)
			}
			if leave == "clients disconnect" {
				for _, c := range slow {
					c.Close()
				}
			}
			time.Sleep(web.TimeToRead(300<<10) + time.Millisecond)
			synctest.Wait()
			if used := a.Router.ResponseBudget.Used(); used != 0 {
				t.Errorf("%s: %d bytes are still reserved", leave, used)
			}
			if r, body := get("large"); r.StatusCode != 200 || len(body) != 300<<10 {
				t.Errorf("%s: a large object later: %d", leave, r.StatusCode)
			}
			time.Sleep(time.Second)
		})
	}
}

// batchRequest returns the raw header of a batch request whose body has n bytes.
func batchRequest(query string, n int) string {
	return fmt.Sprintf("POST %s%s HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-ndjson\r\nContent-Length: %d\r\n\r\n", BatchPath, query, n)
}

// A batch reads only a few large objects ahead of its client, but many small ones.
func TestBatchOfLargeObjects(t *testing.T) {
	longtest.Heavy(t)
	for _, tc := range []struct{ size, lines, least, most int }{
		// Some results fit into the write buffer.
		{1 << 20, 20, 1, maxLargeBatchLines + 1}, {1000, 100, BatchWindow, BatchWindow + 20},
	} {
		synctest.Test(t, func(t *testing.T) {
			cl := NewCluster(t)
			a := cl.NewAPI(t)
			var lines strings.Builder
			for i := range tc.lines {
				WantResponse(t, Do(a, "PUT", fmt.Sprintf("/buckets/b/keys/k%d", i), strings.Repeat("v", tc.size), "Content-Type", "text/plain"), 204, "")
				fmt.Fprintf(&lines, `{"op":"get","key":"k%d"}`+"\n", i)
			}
			cl.Gets = nil
			c := serve(t, a).Dial()
			defer c.Close()
			if _, err := io.WriteString(c, batchRequest("", lines.Len())+lines.String()); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			cl.Mu.Lock()
			read := len(cl.Gets)
			cl.Mu.Unlock()
			if read < tc.least || read > tc.most {
				t.Errorf("%d objects of %d bytes were read for a client that takes none", read, tc.size)
			}
			r, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				t.Fatal(err)
			}
			if n := strings.Count(ReadText(t, r), `"status":200`); n != tc.lines {
				t.Errorf("%d of %d objects came", n, tc.lines)
			}
			synctest.Wait()
			if used := a.Router.ResponseBudget.Used(); used != 0 {
				t.Errorf("%d bytes are held at the end", used)
			}
		})
	}
}

// A batch releases its memory when the client disconnects.
func TestBatchReleasesMemoryOnDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := NewCluster(t)
		a := cl.NewAPI(t)
		WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k", strings.Repeat("v", 500<<10), "Content-Type", "a/b"), 204, "")
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxAnswers = 3 * 500 << 10 })
		lines := strings.Repeat(`{"op":"get","key":"k"}`+"\n", 64)
		c := serve(t, a).Dial()
		if _, err := io.WriteString(c, batchRequest("", len(lines))+lines); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if a.Router.ResponseBudget.Used() == 0 {
			t.Error("nothing is held")
		}
		c.Close()
		time.Sleep(time.Second)
		synctest.Wait()
		if used := a.Router.ResponseBudget.Used(); used != 0 {
			t.Errorf("%d bytes are still reserved", used)
		}
	})
}

// A batch whose client stops reading releases its slot after the chunk timeout.
func TestUnreadBatchTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewCluster(t).NewAPI(t)
		WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k", strings.Repeat("v", 1000), "Content-Type", "a/b"), 204, "")
		lines := strings.Repeat(`{"op":"get","key":"k"}`+"\n", 200)
		c := serve(t, a).Dial()
		defer c.Close()
		if _, err := io.WriteString(c, batchRequest("", len(lines))+lines); err != nil {
			t.Fatal(err)
		}
		time.Sleep(web.ChunkTimeout - time.Second)
		if a.BatchesInFlight() != 1 {
			t.Error("a slow client lost its batch")
		}
		time.Sleep(2 * time.Second)
		if a.BatchesInFlight() != 0 {
			t.Error("the batch still has its place")
		}
	})
}

// The timeout of a batch starts only after its body has arrived.
func TestBatchTimeoutExcludesUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serve(t, NewCluster(t).NewAPI(t)).Dial()
		defer c.Close()
		const line = `{"op":"put","key":"k","value":"v"}` + "\n"
		if _, err := io.WriteString(c, batchRequest("?timeout=2000", 30*len(line))); err != nil {
			t.Fatal(err)
		}
		for range 30 {
			time.Sleep(100 * time.Millisecond)
			if _, err := io.WriteString(c, line); err != nil {
				t.Fatal(err)
			}
		}
		r, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if body := ReadText(t, r); strings.Count(body, `"status":204`) != 30 {
			t.Errorf("got %.300s", body)
		}
	})
}

// Every read passes a memory budget to the coordinator, because objects use memory while other
// replicas are still responding.
func TestReadsUseMemoryBudgets(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const path = "/buckets/b/keys/k"
	WantResponse(t, Do(a, "PUT", path, "v", "Content-Type", "text/plain"), 204, "")
	tag := ETagOf(Do(a, "GET", path, ""))
	for _, test := range []struct {
		room    *web.Budget
		request func() *http.Response
	}{
		{&a.Router.ResponseBudget, func() *http.Response { return Do(a, "GET", path, "") }},
		{&a.Router.ResponseBudget, func() *http.Response {
			return Do(a, "POST", BatchPath, `{"op":"get","key":"k"}`, "Content-Type", "application/x-ndjson")
		}},
		// Writes use the body budget, so that slow readers cannot block them.
		{&a.Router.BodyBudget, func() *http.Response {
			return Do(a, "PUT", path, "w", "Content-Type", "text/plain", "If-Match", tag)
		}},
	} {
		c.Gets = nil
		if r := test.request(); r.StatusCode >= 300 || len(c.Gets) != 1 || c.Gets[0].Room != test.room {
			t.Errorf("%d, and the reads %+v", r.StatusCode, c.Gets)
		}
	}
	Do(a, "DELETE", path, "")
	Do(a, "POST", BatchPath, `{"op":"delete","key":"k"}`, "Content-Type", "application/x-ndjson")
	if len(c.Deletes) != 2 || c.Deletes[0].Room != &a.Router.BodyBudget || c.Deletes[1].Room != &a.Router.BodyBudget {
		t.Errorf("the deletes %+v", c.Deletes)
	}
	c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, quorum.ErrQuotaExceeded }
	if r := WantResponse(t, Do(a, "GET", path, ""), 503, web.OutOfMemory().Text); r.Header.Get("Retry-After") != "1" {
		t.Errorf("%v", r.Header)
	}
}

// A client that mistook this 503 for a failed write would write again and create a sibling.
func TestOutOfMemoryResponseReportsStoredWrite(t *testing.T) {
	cl := NewCluster(t)
	a := cl.NewAPI(t)
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxAnswers = 1 })
	value := strings.Repeat("v", 2*web.UncountedBytes)
	for _, r := range []*http.Response{
		Do(a, "PUT", "/buckets/b/keys/j?returnbody=true", value, "Content-Type", "text/plain"),
		Do(a, "POST", BatchPath+"?returnbody=true", `{"op":"put","key":"k","value":"`+value+`"}`, "Content-Type", "application/x-ndjson"),
	} {
		if got := ReadText(t, r); !strings.Contains(got, "The write was stored.") {
			t.Errorf("%d %.200s", r.StatusCode, got)
		}
	}
}
