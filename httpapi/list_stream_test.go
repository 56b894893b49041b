package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/rawhttp"
)

// timedChunk is one chunk of a response, with its arrival time relative to the request.
type timedChunk struct {
	at   time.Duration
	body string
}

// sendGet sends a GET and returns the raw header of the response.
func sendGet(t *testing.T, c net.Conn, in *bufio.Reader, path string) (header string) {
	t.Helper()
	if _, err := io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		if header += line; line == "\r\n" {
			return header
		}
	}
}

// readChunks reads the chunks of a response. It returns an error if the response is truncated.
func readChunks(in *bufio.Reader, start time.Time) (pieces []timedChunk, err error) {
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return pieces, err
		}
		size, err := strconv.ParseInt(strings.TrimSpace(line), 16, 32)
		if err != nil {
			return pieces, err
		}
		b := make([]byte, size+2)
		if _, err := io.ReadFull(in, b); err != nil || size == 0 {
			return pieces, err
		}
		pieces = append(pieces, timedChunk{time.Since(start), string(b[:size])})
	}
}

// slowLister returns a lister that produces one name after each pause except the last, and then
// returns err.
func slowLister(err error, pauses ...time.Duration) func(context.Context, scan.Query, func([]string) error) error {
	return func(ctx context.Context, _ scan.Query, visit func([]string) error) error {
		for i, pause := range pauses {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return ctx.Err()
			}
			if i == len(pauses)-1 {
				break
			}
			if err := visit([]string{fmt.Sprint("k", i)}); err != nil {
				return err
			}
		}
		return err
	}
}

// A stream starts within 1.5 s, delays no name by more than 100 ms, sends each object as one chunk,
// and sends keep-alives while it is idle.
func TestStreamTiming(t *testing.T) {
	const ms = time.Millisecond
	incomplete := &scan.IncompleteError{Gaps: coverage.Gaps{7: {Required: 1}}, Total: 16}
	for name, test := range map[string]struct {
		path string
		list func(context.Context, scan.Query, func([]string) error) error
		want []timedChunk
	}{
		"names at once": {"/buckets/b/keys?keys=stream", slowLister(nil, 0, 10*ms, 0), []timedChunk{
			{0, `{"keys":["k0"]}`}, {10 * ms, `{"keys":["k1"]}`}, {10 * ms, `{"keys":[]}`}}},
		"slow names": {"/buckets/b/keys?keys=stream", slowLister(nil, 20*ms, 30*ms, 40*ms, 40*ms, 9*time.Second, 21*time.Second), []timedChunk{
			{20 * ms, `{"keys":["k0"]}`}, {150 * ms, `{"keys":["k1","k2","k3"]}`},
			{9230 * ms, `{"keys":["k4"]}`}, {19230 * ms, "{"}, {29230 * ms, "\n"}, {30130 * ms, `"keys":[]}`}}},
		"late": {"/buckets?buckets=stream", slowLister(nil, 2000*ms, 50*ms), []timedChunk{
			{1500 * ms, "{"}, {2050 * ms, `"buckets":["k0"]}`}, {2050 * ms, `{"buckets":[]}`}}},
		"an old path": {"/riak/b?keys=stream&props=false", slowLister(nil, 0, 0), []timedChunk{{0, `{"keys":["k0"]}`}, {0, `{"keys":[]}`}}},
		"a failure": {"/buckets/b/keys?keys=stream", slowLister(incomplete, 10*ms, 10*ms, 10*ms), []timedChunk{
			{10 * ms, `{"keys":["k0"]}`}, {30 * ms, `{"keys":["k1"]}`},
			{30 * ms, `{"error":"partition 7 (of 16) cannot be listed completely at the moment; add partial=true to accept that"}`}, {30 * ms, "{"}}},
		"a failure after silence": {"/buckets/b/keys?keys=stream", slowLister(incomplete, 2*time.Second), []timedChunk{
			{1500 * ms, "{"}, {2 * time.Second, `"error":"partition 7 (of 16) cannot be listed completely at the moment; add partial=true to accept that"}`},
			{2 * time.Second, "{"}}},
		"out of time": {"/buckets/b/keys?keys=stream&timeout=500", slowLister(nil, 10*ms, time.Second), []timedChunk{
			{10 * ms, `{"keys":["k0"]}`}, {500 * ms, `{"error":"timeout"}`}, {500 * ms, "{"}}},
		"longer than the timeout of other responses": {"/buckets/b/keys?keys=stream&timeout=3600000",
			func(_ context.Context, _ scan.Query, visit func([]string) error) error {
				time.Sleep(30 * time.Minute)
				return visit([]string{"k"})
			}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := NewCluster(t)
				c.OnList = test.list
				conn := serve(t, c.NewAPI(t)).Dial()
				defer conn.Close()
				start, in := time.Now(), bufio.NewReader(conn)
				header := sendGet(t, conn, in, test.path)
				if !strings.HasPrefix(header, "HTTP/1.1 200 ") || !strings.Contains(header, "Transfer-Encoding: chunked\r\n") {
					t.Fatal(header)
				}
				got, err := readChunks(in, start)
				hasFailed := strings.Contains(fmt.Sprint(test.want), `"error"`)
				if isTruncated := err != nil; isTruncated != hasFailed {
					t.Fatalf("the response %v has ended with the error %v", got, err)
				}
				if test.want == nil {
					if n := len(got); n < 100 || got[n-1].body != `{"keys":[]}` || got[n-2].body != `"keys":["k"]}` {
						t.Errorf("got %v", got)
					}
					return
				}
				if fmt.Sprint(got) != fmt.Sprint(test.want) {
					t.Errorf("got  %v\nwant %v", got, test.want)
				}
				if hasFailed {
					return
				}
				// The connection can be reused.
				if r, body := rawhttp.Exchange(t, conn, in, "GET /ping HTTP/1.1\r\nHost: h\r\n\r\n"); r.StatusCode != 200 || body != "OK" {
					t.Errorf("got %d %q", r.StatusCode, body)
				}
			})
		})
	}
}

// An early error before the first name sets the HTTP status.
func TestStreamEarlyErrorSetsStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		c.OnList = slowLister(scan.ErrClosed, 1499*time.Millisecond)
		conn := serve(t, c.NewAPI(t)).Dial()
		defer conn.Close()
		r, body := rawhttp.Exchange(t, conn, bufio.NewReader(conn), "GET /riak/b?keys=stream HTTP/1.1\r\nHost: h\r\n\r\n")
		if r.StatusCode != 503 || body != `{"error":"the node is shutting down"}`+"\n" {
			t.Errorf("got %d %q", r.StatusCode, body)
		}
	})
}

// A write error stops the lister. A panic in the lister stops the stream's timer and releases the
// list's slot.
func TestStreamCleansUpAfterErrorOrPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		out := &maxWriteRecorder{header: http.Header{}, fail: errors.New("planted")}
		r, err := http.NewRequest("GET", "/buckets/b/keys?keys=stream", nil)
		if err != nil {
			t.Fatal(err)
		}
		c.OnList = func(_ context.Context, _ scan.Query, visit func([]string) error) error {
			if err := visit([]string{"k"}); !errors.Is(err, out.fail) {
				t.Errorf("what cannot be sent is listed: %v", err)
			}
			return out.fail
		}
		c.NewAPI(t).ServeHTTP(out, r)
		c.OnList = func(context.Context, scan.Query, func([]string) error) error { panic("planted") }
		a, err := httpapi.New(httpapi.Config{Coordinator: c, Properties: c, Node: c, Lister: c})
		if err != nil {
			t.Fatal(err)
		}
		WantResponse(t, Do(a, "GET", "/buckets/b/keys?keys=stream", ""), 500, "-")
		time.Sleep(time.Minute) // A timer that was still running would now panic on the recycled Context.
		if a.ListsInFlight() != 0 {
			t.Error("the list takes a place")
		}
	})
}

// endlessLister returns a lister that produces names until it is stopped, and then sets ended.
func endlessLister(ended *atomic.Bool) func(context.Context, scan.Query, func([]string) error) error {
	return func(ctx context.Context, _ scan.Query, visit func([]string) error) error {
		batch := make([]string, 100)
		for i := range batch {
			batch[i] = strings.Repeat("k", 100)
		}
		for {
			if err := errors.Join(ctx.Err(), visit(batch)); err != nil {
				ended.Store(true)
				return err
			}
			time.Sleep(time.Millisecond)
		}
	}
}

// A list stops and releases its slot if the client disconnects or stops reading.
func TestListStopsWhenClientDisconnects(t *testing.T) {
	for _, form := range []string{"stream", "true"} {
		synctest.Test(t, func(t *testing.T) {
			c := NewCluster(t)
			var ended atomic.Bool
			c.OnList = endlessLister(&ended)
			a := c.NewAPI(t)
			l := serve(t, a)
			conn := l.Dial()
			in := bufio.NewReader(conn)
			sendGet(t, conn, in, "/buckets/b/keys?keys="+form)
			if _, err := in.Discard(100_000); err != nil {
				t.Fatal(err)
			}
			if a.ListsInFlight() != 1 || ended.Load() {
				t.Fatalf("%s: %d lists", form, a.ListsInFlight())
			}
			conn.Close()
			time.Sleep(200 * time.Millisecond)
			synctest.Wait()
			if !ended.Load() || a.ListsInFlight() != 0 {
				t.Errorf("%s: the listing goes on", form)
			}

			ended.Store(false)
			conn = l.Dial()
			defer conn.Close()
			sendGet(t, conn, bufio.NewReaderSize(conn, 16), "/buckets/b/keys?keys="+form)
			time.Sleep(web.ChunkTimeout - time.Second)
			if ended.Load() {
				t.Errorf("%s: a slow client lost its list", form)
			}
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if !ended.Load() || a.ListsInFlight() != 0 {
				t.Errorf("%s: the list continues for a client that does not read", form)
			}
		})
	}
	// The same holds while the list is still waiting for its first name.
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		c.OnList = slowLister(nil, time.Minute)
		a := c.NewAPI(t)
		conn := serve(t, a).Dial()
		if _, err := io.WriteString(conn, "GET /buckets?buckets=true HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		conn.Close()
		time.Sleep(200 * time.Millisecond)
		synctest.Wait()
		if a.ListsInFlight() != 0 {
			t.Error("the listing goes on")
		}
	})
}

// A long non-streamed list that fails midway is truncated, so that it cannot be mistaken for a
// complete list.
func TestFailedLongListIsTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		c.OnList = func(_ context.Context, _ scan.Query, visit func([]string) error) error {
			for range 300 {
				if err := visit([]string{strings.Repeat("k", 1000)}); err != nil {
					return err
				}
			}
			return &scan.IncompleteError{Gaps: coverage.Gaps{7: {Required: 1}}, Total: 16}
		}
		conn := serve(t, c.NewAPI(t)).Dial()
		defer conn.Close()
		in := bufio.NewReader(conn)
		sendGet(t, conn, in, "/buckets/b/keys?keys=true")
		got, err := readChunks(in, time.Now())
		if err == nil {
			t.Error("the response is not truncated")
		}
		var body strings.Builder
		for _, p := range got {
			body.WriteString(p.body)
		}
		if json.Valid([]byte(body.String())) || !strings.HasSuffix(body.String(), "\n"+`{"error":"partition 7 (of 16) cannot be listed completely at the moment; add partial=true to accept that"}`+"\n") {
			t.Errorf("got %.100q", body.String()[body.Len()-100:])
		}
	})
}

// Large lists arrive completely in both forms, and are written in bounded pieces.
func TestLargeList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		longtest.Heavy(t)
		c := NewCluster(t)
		const names = 30_000
		c.OnList = func(_ context.Context, _ scan.Query, visit func([]string) error) error {
			batch := make([]string, 0, 1000)
			for i := range names {
				if batch = append(batch, fmt.Sprintf("a key that is not short %d", i)); len(batch) == cap(batch) {
					if err := visit(batch); err != nil {
						return err
					}
					batch = batch[:0]
				}
			}
			return nil
		}
		a := c.NewAPI(t)
		for _, form := range []string{"true", "stream"} {
			w := &maxWriteRecorder{header: http.Header{}}
			r, err := http.NewRequest("GET", "/buckets/b/keys?keys="+form, nil)
			if err != nil {
				t.Fatal(err)
			}
			a.ServeHTTP(w, r)
			n := 0
			for d := json.NewDecoder(strings.NewReader(w.body.String())); d.More(); {
				var o struct{ Keys []string }
				if err := d.Decode(&o); err != nil {
					t.Fatal(err)
				}
				for _, k := range o.Keys {
					if k != fmt.Sprintf("a key that is not short %d", n) {
						t.Fatalf("%s: got %q at %d", form, k, n)
					}
					n++
				}
			}
			if n != names || w.maxWrite > listBufferBytes+1000 {
				t.Errorf("%s: %d names, %d bytes in one piece", form, n, w.maxWrite)
			}
		}
	})
}

// maxWriteRecorder is a ResponseWriter that records the size of its largest write.
type maxWriteRecorder struct {
	header   http.Header
	body     strings.Builder
	maxWrite int
	fail     error
}

func (w *maxWriteRecorder) Header() http.Header { return w.header }

func (w *maxWriteRecorder) WriteHeader(int) {}

func (w *maxWriteRecorder) FlushError() error { return nil }

func (w *maxWriteRecorder) Write(b []byte) (int, error) {
	w.maxWrite = max(w.maxWrite, len(b))
	n, _ := w.body.Write(b)
	return n, w.fail
}

// BenchmarkList measures the cost per name of sending a list of 100,000 names.
func BenchmarkList(b *testing.B) {
	c := NewCluster(b)
	batch := make([]string, 1000)
	for i := range batch {
		batch[i] = fmt.Sprintf("a key of some forty bytes, number %08d", i)
	}
	c.OnList = func(_ context.Context, _ scan.Query, visit func([]string) error) error {
		for range 100 {
			if err := visit(batch); err != nil {
				return err
			}
		}
		return nil
	}
	a := c.NewAPI(b)
	for _, form := range []string{"true", "stream"} {
		b.Run("keys="+form, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r, err := http.NewRequest("GET", "/buckets/b/keys?keys="+form, nil)
				if err != nil {
					b.Fatal(err)
				}
				a.ServeHTTP(&discard{header: http.Header{}}, r)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/1e5, "ns/name")
		})
	}
}

type discard struct{ header http.Header }

func (w *discard) Header() http.Header { return w.header }

func (w *discard) WriteHeader(int) {}

func (w *discard) FlushError() error { return nil }

func (w *discard) Write(b []byte) (int, error) { return len(b), nil }
