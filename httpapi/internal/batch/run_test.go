package batch_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/fakecluster"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// slowCoordinator is a coordinator whose puts take one second of synctest time.
type slowCoordinator struct {
	*Cluster
	inFlight, maxInFlight atomic.Int64
	mu                    sync.Mutex
	order                 map[string][]string // values by key
	grouped               []string            // the values of the puts in a quorum.Group
}

func (s *slowCoordinator) Put(ctx context.Context, r quorum.PutRequest) (quorum.PutResult, error) {
	for n := s.inFlight.Add(1); ; {
		most := s.maxInFlight.Load()
		if n <= most || s.maxInFlight.CompareAndSwap(most, n) {
			break
		}
	}
	defer s.inFlight.Add(-1)
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return quorum.PutResult{}, ctx.Err()
	}
	s.mu.Lock()
	if _, isMember := ctx.(*quorum.Member); isMember {
		s.grouped = append(s.grouped, string(r.Value))
	}
	s.order[r.Key.Key] = append(s.order[r.Key.Key], string(r.Value))
	s.mu.Unlock()
	return s.Cluster.Put(ctx, r)
}

func newSlowCoordinator(t *testing.T) (*slowCoordinator, http.Handler) {
	s := &slowCoordinator{Cluster: NewCluster(t), order: map[string][]string{}}
	a, err := httpapi.New(httpapi.Config{Coordinator: s, Properties: s, Node: s})
	if err != nil {
		t.Fatal(err)
	}
	return s, a
}

// wideWindow is how many small puts of one batch run at once on a quiet node.
const wideWindow = 256

func TestOnlySmallPutsOnAQuietNodeGetTheWideWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a := newSlowCoordinator(t)
		for _, c := range []struct {
			query               string
			batches, valueBytes int
			want                int64
		}{
			{"", 4, 1, 2*wideWindow + 2*BatchWindow},
			{"", 1, 5000, BatchWindow},
			{"?returnbody=true", 1, 1, BatchWindow},
			{"", 1, 1, wideWindow}, // The earlier batches have released their lines.
		} {
			var lines []string
			for i := range wideWindow {
				lines = append(lines, fmt.Sprintf(`{"op":"put","key":"k%d","value":"%s"}`, i, strings.Repeat("v", c.valueBytes)))
			}
			s.maxInFlight.Store(0)
			var batches sync.WaitGroup
			for range c.batches {
				batches.Go(func() { sendBatch(t, a, BatchPath+c.query, lines...) })
				synctest.Wait()
			}
			batches.Wait()
			if got := s.maxInFlight.Load(); got != c.want {
				t.Errorf("%+v: %d puts ran at once", c, got)
			}
		}
	})
}

func TestBatchRunsKeysConcurrentlyAndEachKeyInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a := newSlowCoordinator(t)
		var lines, wanted []string
		for i := range 2 * wideWindow {
			lines = append(lines, fmt.Sprintf(`{"op":"put","key":"k%d","value":"v"}`, i))
			wanted = append(wanted, fmt.Sprintf("204 k%d", i))
		}
		start := time.Now()
		wantBatch(t, sendBatch(t, a, BatchPath, lines...), wanted...)
		if took := time.Since(start); took != 2*time.Second || s.maxInFlight.Load() != wideWindow {
			t.Errorf("%d lines took %v, with up to %d at once", len(lines), took, s.maxInFlight.Load())
		}

		start = time.Now()
		sendBatch(t, a, BatchPath, `{"op":"put","key":"a","value":"1"}`, `{"op":"put","key":"a","value":"2"}`, `{"op":"put","key":"b","value":"1"}`,
			`{"op":"put","key":"a","value":"3"}`, `{"op":"put","key":"b","value":"2"}`)
		if took := time.Since(start); took != 3*time.Second || strings.Join(s.order["a"], "") != "123" || strings.Join(s.order["b"], "") != "12" {
			t.Errorf("took %v, in the order %v", took, s.order)
		}
	})
}

// A write is grouped if it can start at once. The next group starts when the whole window is free.
func TestWritesStartInGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a := newSlowCoordinator(t)
		put := func(key, value string) string { return fmt.Sprintf(`{"op":"put","key":%q,"value":%q}`, key, value) }

		var lines []string
		for i := range wideWindow - 2 {
			lines = append(lines, put(fmt.Sprint(i), "first window"))
		}
		lines = slices.Insert(lines, 1, put("large", strings.Repeat("v", 100<<10)))
		lines = slices.Insert(lines, len(lines)-1, put("0", "waits for its key"))
		lines = append(lines, put("1", "second window"))

		start := time.Now()
		sendBatch(t, a, BatchPath, lines...)

		want := append(slices.Repeat([]string{"first window"}, wideWindow-2), "second window")
		if took := time.Since(start); took != 3*time.Second || !slices.Equal(s.grouped, want) {
			t.Errorf("the batch took %v, and has grouped %.20q", took, slices.Compact(s.grouped))
		}
	})
}

func TestOneBatchOnASmallNodeGetsTheWideWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newSlowCoordinator(t)
		a, err := httpapi.New(httpapi.Config{Coordinator: s, Properties: s, Node: s, MaxBatches: 4})
		if err != nil {
			t.Fatal(err)
		}

		var lines []string
		for i := range wideWindow {
			lines = append(lines, fmt.Sprintf(`{"op":"put","key":"k%d","value":"v"}`, i))
		}
		var batches sync.WaitGroup
		for range 2 {
			batches.Go(func() { sendBatch(t, a, BatchPath, lines...) })
			synctest.Wait()
		}
		batches.Wait()

		if got := s.maxInFlight.Load(); got != wideWindow+BatchWindow {
			t.Errorf("%d puts ran at once", got)
		}
	})
}

func TestBatchLinesShareOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a := newSlowCoordinator(t)
		line := `{"op":"put","key":"k","value":"v"}`
		got := sendBatch(t, a, BatchPath+"?timeout=1500", line, line, line)
		for i, want := range []time.Duration{1500 * time.Millisecond, 500 * time.Millisecond} {
			if o := s.Puts[i].Options; o.Timeout != want {
				t.Errorf("line %d has %v, want %v", i+1, o.Timeout, want)
			}
		}
		wantBatch(t, got[2:], "503 k ! request timed out")
	})
}

func TestBatchStopsWhenClientDisconnects(t *testing.T) {
	for _, noticed := range []string{"by the server", "by a write"} {
		t.Run(noticed, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, a := newSlowCoordinator(t)
				seen, leave := context.WithCancel(t.Context())
				defer leave()
				ctx := seen
				if noticed == "by a write" {
					ctx = t.Context()
				}
				time.AfterFunc(1500*time.Millisecond, leave)
				body := strings.Repeat(`{"op":"put","key":"k","value":"`+strings.Repeat("v", 9000)+`"}`+"\n", 500)
				r := httptest.NewRequestWithContext(ctx, "POST", BatchPath+"?returnbody=true", strings.NewReader(body))
				r.Header.Set("Content-Type", "application/x-ndjson")
				start := time.Now()
				a.ServeHTTP(disconnectingWriter{httptest.NewRecorder(), seen}, r)
				// Results are flushed whenever 16 KiB are buffered.
				if took := time.Since(start); took > 2*time.Second || len(s.order["k"]) > 2 {
					t.Errorf("took %v, %d puts were done", took, len(s.order["k"]))
				}
				synctest.Wait() // The bubble can only exit if all goroutines of the batch have exited.
			})
		})
	}
}

// disconnectingWriter is a ResponseWriter whose writes fail once its context is done.
type disconnectingWriter struct {
	*httptest.ResponseRecorder
	left context.Context
}

func (g disconnectingWriter) Write(b []byte) (int, error) {
	if g.left.Err() != nil {
		return 0, io.ErrClosedPipe
	}
	return g.ResponseRecorder.Write(b)
}

// drainRequests formats and clears the requests that the coordinator has received. It omits the
// fields that vary between equivalent requests.
func drainRequests(c *Cluster, named bool) string {
	var all []string
	note := func(what string, o quorum.Options, id vclock.RequestID, rest ...any) {
		o.Timeout = 0
		if !named {
			id = vclock.RequestID{} // The id is random.
		}
		all = append(all, fmt.Sprint(what, o, id, rest))
	}
	for _, r := range c.Gets {
		note("get", r.Options, vclock.RequestID{}, r.Key)
	}
	for _, r := range c.Puts {
		note("put", r.Options, r.RequestID, r.Key, r.Context, r.ContentType, string(r.Value), r.Meta, r.ReturnBody)
	}
	for _, r := range c.Deletes {
		note("delete", r.Options, r.RequestID, r.Key, r.Context, r.HasContext)
	}
	c.Gets, c.Puts, c.Deletes = nil, nil, nil
	return strings.Join(all, "\n")
}

// A batch line sends the coordinator the same requests as the equivalent single request, both on
// the first attempt and on a retry through another node.
func TestBatchLineEqualsSingleRequest(t *testing.T) {
	longtest.Heavy(t)
	methods := map[string]string{"get": "GET", "put": "PUT", "delete": "DELETE"}
	for op, method := range methods {
		for _, how := range []struct {
			name    string
			context bool
			props   string
			query   string
		}{{}, {context: true}, {name: "n"}, {name: "n", context: true}, {props: `{"require_context":true,"pw":1}`}, {context: true, props: `{"require_context":true}`},
			{name: "n", props: `{"require_context":true}`}, {query: "?consistency=quorum&w=1"}, {name: "n", query: "?r=1&rw=2&returnbody=true&sloppy_quorum=false"}} {
			var logs [2]string
			for i := range logs {
				c := NewCluster(t)
				Put(t, c.NewAPI(t), KeyPath, "before")
				if how.props != "" {
					WantResponse(t, Do(c.NewAPI(t), "PUT", "/buckets/b/props", `{"props":`+how.props+`}`, "Content-Type", "application/json"), 204, "")
				}
				// Both clusters are identical, so they produce the same dots and contexts.
				context := vclock.EncodeContext(c.Records[ring.Key{Bucket: "b", Key: "k"}.Name()].Object.Clock, ring.Hash(fakecluster.UUID, ring.Key{Bucket: "b", Key: "k"}.Name()))
				drainRequests(c, true)
				var headers, fields []string
				if how.name != "" && op != "get" {
					headers = append(headers, "Idempotency-Key", how.name)
				}
				line := map[string]string{"op": op, "key": "k"}
				if op == "put" {
					line["value"], line["content_type"] = "v", "text/css"
				}
				if how.context && op != "get" {
					line["context"] = context
				}
				for _, name := range slices.Sorted(maps.Keys(line)) {
					fields = append(fields, fmt.Sprintf("%q:%q", name, line[name]))
				}
				for range 2 { // Each iteration uses a new node.
					if i == 0 {
						ReadText(t, Do(c.NewAPI(t), "POST", BatchPath+how.query, "{"+strings.Join(fields, ",")+"}", append(headers, "Content-Type", "application/x-ndjson")...))
					} else {
						alone := append(headers, "Content-Type", line["content_type"])
						if line["context"] != "" {
							alone = append(alone, "X-Riak-Vclock", context)
						}
						ReadText(t, Do(c.NewAPI(t), method, KeyPath+how.query, line["value"], alone...))
					}
					logs[i] += drainRequests(c, how.name != "") + "\n"
				}
			}
			if logs[0] != logs[1] || logs[0] == "" {
				t.Errorf("%s %+v\nin a batch\n%salone\n%s", op, how, logs[0], logs[1])
			}
		}
	}
}
