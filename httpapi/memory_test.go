package httpapi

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

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// Clients that ask for large objects and do not read them hold a bounded amount of memory, for a
// bounded time: further ones get 503, small objects come as ever, and so do large ones later.
func TestAnswersAreBounded(t *testing.T) {
	for _, leave := range []string{"they go", "they are cut off"} {
		synctest.Test(t, func(t *testing.T) {
			cl := newCluster(t)
			a := cl.server(t)
			cl.reconfigure(t, a, func(cfg *Config) { cfg.MaxAnswers = 1 << 20 })
			for key, size := range map[string]int{"large": 300 << 10, "small": 1000} {
				want(t, do(a, "PUT", "/buckets/b/keys/"+key, strings.Repeat("v", size), "Content-Type", "a/b"), 204, "")
			}
			l := serve(t, a)
			get := func(key string) (*http.Response, string) {
				c := l.Dial()
				defer c.Close()
				return exchangeRaw(t, c, bufio.NewReader(c), "GET /buckets/b/keys/"+key+" HTTP/1.1\r\nHost: x\r\n\r\n")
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
			if r, body := get("large"); r.StatusCode != 503 || r.Header.Get("Retry-After") != "1" || r.Header.Get("ETag") != "" || body != web.OutOfMemory().Text {
				t.Errorf("a further large object: %d %v %q", r.StatusCode, r.Header, body)
			}
			if r, _ := get("small"); r.StatusCode != 200 {
				t.Errorf("a small object: %d", r.StatusCode)
			}
			if leave == "they go" {
				for _, c := range slow {
					c.Close()
				}
			}
			time.Sleep(web.TimeToRead(300<<10) + time.Millisecond)
			synctest.Wait()
			if used := a.router.ResponseBudget.Used(); used != 0 {
				t.Errorf("%s: %d bytes are held for nobody", leave, used)
			}
			if r, body := get("large"); r.StatusCode != 200 || len(body) != 300<<10 {
				t.Errorf("%s: a large object later: %d", leave, r.StatusCode)
			}
			time.Sleep(time.Second)
		})
	}
}

// batchRequest is the header of a batch with a body of n bytes.
func batchRequest(query string, n int) string {
	return fmt.Sprintf("POST %s%s HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-ndjson\r\nContent-Length: %d\r\n\r\n", batchPath, query, n)
}

// A batch of large objects reads no more of them than its client takes, and one of small objects
// reads many at once.
func TestBatchOfLargeObjects(t *testing.T) {
	for _, tc := range []struct{ size, lines, least, most int }{
		{1 << 20, 12, 1, maxLargeBatchLines + 1}, {1000, 100, batchWindow, batchWindow + 20}, // some fit the buffer
	} {
		synctest.Test(t, func(t *testing.T) {
			cl := newCluster(t)
			a := cl.server(t)
			var lines strings.Builder
			for i := range tc.lines {
				want(t, do(a, "PUT", fmt.Sprintf("/buckets/b/keys/k%d", i), strings.Repeat("v", tc.size), "Content-Type", "text/plain"), 204, "")
				fmt.Fprintf(&lines, `{"op":"get","key":"k%d"}`+"\n", i)
			}
			cl.gets = nil
			c := serve(t, a).Dial()
			defer c.Close()
			if _, err := io.WriteString(c, batchRequest("", lines.Len())+lines.String()); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			cl.mu.Lock()
			read := len(cl.gets)
			cl.mu.Unlock()
			if read < tc.least || read > tc.most {
				t.Errorf("%d objects of %d bytes were read for a client that takes none", read, tc.size)
			}
			r, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				t.Fatal(err)
			}
			if n := strings.Count(text(t, r), `"status":200`); n != tc.lines {
				t.Errorf("%d of %d objects came", n, tc.lines)
			}
			synctest.Wait()
			if used := a.router.ResponseBudget.Used(); used != 0 {
				t.Errorf("%d bytes are held at the end", used)
			}
		})
	}
}

// What a batch holds for a client that goes away is given back.
func TestBatchGivesMemoryBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := newCluster(t)
		a := cl.server(t)
		want(t, do(a, "PUT", "/buckets/b/keys/k", strings.Repeat("v", 500<<10), "Content-Type", "a/b"), 204, "")
		cl.reconfigure(t, a, func(cfg *Config) { cfg.MaxAnswers = 3 * 500 << 10 })
		lines := strings.Repeat(`{"op":"get","key":"k"}`+"\n", 64)
		c := serve(t, a).Dial()
		if _, err := io.WriteString(c, batchRequest("", len(lines))+lines); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if a.router.ResponseBudget.Used() == 0 {
			t.Error("nothing is held")
		}
		c.Close()
		time.Sleep(time.Second)
		synctest.Wait()
		if used := a.router.ResponseBudget.Used(); used != 0 {
			t.Errorf("%d bytes are held for nobody", used)
		}
	})
}

// A client that stops reading small answers keeps its place among the batches no longer than a list would.
func TestBatchThatIsNotReadEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newCluster(t).server(t)
		want(t, do(a, "PUT", "/buckets/b/keys/k", strings.Repeat("v", 1000), "Content-Type", "a/b"), 204, "")
		lines := strings.Repeat(`{"op":"get","key":"k"}`+"\n", 200)
		c := serve(t, a).Dial()
		defer c.Close()
		if _, err := io.WriteString(c, batchRequest("", len(lines))+lines); err != nil {
			t.Fatal(err)
		}
		time.Sleep(web.ChunkTimeout - time.Second)
		if a.objects.BatchesInFlight() != 1 {
			t.Error("a slow client lost its batch")
		}
		time.Sleep(2 * time.Second)
		if a.objects.BatchesInFlight() != 0 {
			t.Error("the batch still has its place")
		}
	})
}

// The time of a batch begins when it has come.
func TestBatchMaySlowlyCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serve(t, newCluster(t).server(t)).Dial()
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
		if body := text(t, r); strings.Count(body, `"status":204`) != 30 {
			t.Errorf("got %.300s", body)
		}
	})
}

// Whatever reads objects for a client counts them from the first copy on: replicas may take long to answer.
func TestReadsAreCounted(t *testing.T) {
	c := newCluster(t)
	a := c.server(t)
	const path = "/buckets/b/keys/k"
	want(t, do(a, "PUT", path, "v", "Content-Type", "text/plain"), 204, "")
	tag := etagOf(do(a, "GET", path, ""))
	for _, test := range []struct {
		room    *web.Budget
		request func() *http.Response
	}{
		{&a.router.ResponseBudget, func() *http.Response { return do(a, "GET", path, "") }},
		{&a.router.ResponseBudget, func() *http.Response {
			return do(a, "POST", batchPath, `{"op":"get","key":"k"}`, "Content-Type", "application/x-ndjson")
		}},
		// Those who read slowly keep nobody from writing.
		{&a.router.BodyBudget, func() *http.Response {
			return do(a, "PUT", path, "w", "Content-Type", "text/plain", "If-Match", tag)
		}},
	} {
		c.gets = nil
		if r := test.request(); r.StatusCode >= 300 || len(c.gets) != 1 || c.gets[0].Room != test.room {
			t.Errorf("%d, and the reads %+v", r.StatusCode, c.gets)
		}
	}
	do(a, "DELETE", path, "")
	do(a, "POST", batchPath, `{"op":"delete","key":"k"}`, "Content-Type", "application/x-ndjson")
	if len(c.deletes) != 2 || c.deletes[0].Room != &a.router.BodyBudget || c.deletes[1].Room != &a.router.BodyBudget {
		t.Errorf("the deletes %+v", c.deletes)
	}
	c.get = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, quorum.ErrQuotaExceeded }
	if r := want(t, do(a, "GET", path, ""), 503, web.OutOfMemory().Text); r.Header.Get("Retry-After") != "1" {
		t.Errorf("%v", r.Header)
	}
}

// A client that took this 503 for a refusal would write again, and make a sibling.
func TestAnswerWithoutRoomSaysThatTheWriteIsStored(t *testing.T) {
	cl := newCluster(t)
	a := cl.server(t)
	cl.reconfigure(t, a, func(cfg *Config) { cfg.MaxAnswers = 1 })
	value := strings.Repeat("v", 2*web.UncountedBytes)
	for _, r := range []*http.Response{
		do(a, "PUT", "/buckets/b/keys/j?returnbody=true", value, "Content-Type", "text/plain"),
		do(a, "POST", batchPath+"?returnbody=true", `{"op":"put","key":"k","value":"`+value+`"}`, "Content-Type", "application/x-ndjson"),
	} {
		if got := text(t, r); !strings.Contains(got, "The write was stored.") {
			t.Errorf("%d %.200s", r.StatusCode, got)
		}
	}
}
