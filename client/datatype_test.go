package client_test

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
)

// sentUpdate is a request that a fake node has received.
type sentUpdate struct {
	path, query, body string
	header            http.Header
}

// serveUpdates starts one fake node for each handler, and returns a client for all of them, and a
// function that lists the requests. The nth request gets the nth handler, whichever node receives it.
func serveUpdates(t *testing.T, handlers ...http.HandlerFunc) (*client.Client, func() []sentUpdate) {
	t.Helper()
	var mu sync.Mutex
	var sent []sentUpdate
	cfg := client.Config{Retries: max(len(handlers)-1, 1)}
	for range handlers {
		srv := httptest.NewServer(asNode(func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				t.Error(err)
			}
			mu.Lock()
			handler := handlers[min(len(sent), len(handlers)-1)]
			sent = append(sent, sentUpdate{r.URL.EscapedPath(), r.URL.RawQuery, string(body), r.Header})
			mu.Unlock()
			handler(w, r)
		}))
		t.Cleanup(srv.Close)
		cfg.Endpoints = append(cfg.Endpoints, srv.URL)
	}
	return client.NewForSockets(t, cfg), func() []sentUpdate {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(sent)
	}
}

// respondWith returns a handler that sends a status, a body, and headers as names and values.
func respondWith(status int, body string, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		setErrorCode(w, body)
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func loseResponse(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

var typedKey = client.Key{Type: "t", Bucket: "b", Key: "k/1"}

func TestEncodingOfOperations(t *testing.T) {
	for _, tc := range []struct {
		op            client.Operation
		context, want string
	}{
		{client.CounterOp(math.MinInt64), "", "-9223372036854775808"},
		{client.SetOp{Add: []string{"<a>", ""}, Remove: []string{"b"}}, "c1", `{"context":"c1","remove_all":["b"],"add_all":["<a>",""]}`},
		{client.SetOp{}, "c1", `{"context":"c1"}`},
		{client.SetOp{Add: []string{"\ufffd"}}, "", "{\"add_all\":[\"\ufffd\"]}"},
		{client.SketchOp{Add: []string{"a"}}, "", `{"add_all":["a"]}`},
		{client.RawOp("{\n\"remove\": \"a\", \"add\": \"a\"}\n"), "c1", `{"context":"c1","remove":"a","add":"a"}`},
		{client.MapOp{
			Counters: map[string]int64{"n": math.MaxInt64}, Flags: map[string]bool{"on": true, "off": false}, Remove: []string{"x_set"},
			Maps: map[string]client.MapOp{"m": {Registers: map[string]string{"r": "v"}, Sets: map[string]client.SetOp{"s": {Add: []string{"e"}}}}},
		}, "", `{"remove":["x_set"],"update":{"m_map":{"update":{"r_register":"v","s_set":{"add_all":["e"]}}},` +
			`"n_counter":9223372036854775807,"off_flag":"disable","on_flag":"enable"}}`},
	} {
		c, sent := serveUpdates(t, respondWith(204, ""))
		if _, err := c.Apply(t.Context(), typedKey, tc.op, client.ApplyOptions{Context: tc.context}); err != nil {
			t.Fatalf("Apply(%v): %v", tc.op, err)
		}
		got := sent()[0]
		if got.body != tc.want || got.path != "/v1/types/t/buckets/b/datatypes/k%2F1" || got.header.Get("Content-Type") != "application/json" {
			t.Errorf("Apply(%v) sent %+v, want the body %s", tc.op, got, tc.want)
		}
	}
}

func TestInvalidOperationsAreNotSent(t *testing.T) {
	const bad = "a\xff"
	cycle := client.MapOp{Maps: map[string]client.MapOp{}}
	cycle.Maps["self"] = cycle
	c, sent := serveUpdates(t, respondWith(204, ""))
	for i, op := range []client.Operation{
		nil, cycle, client.RawOp(nil), client.RawOp(`{"add":`), client.RawOp(`{"add":"` + bad + `"}`),
		client.SetOp{Add: []string{bad}}, client.SetOp{Remove: []string{bad}}, client.SketchOp{Add: []string{bad}},
		client.MapOp{Remove: []string{bad}}, client.MapOp{Counters: map[string]int64{bad: 1}},
		client.MapOp{Registers: map[string]string{"r": bad}},
		client.MapOp{Maps: map[string]client.MapOp{"m": {Sets: map[string]client.SetOp{"s": {Add: []string{bad}}}}}},
	} {
		_, err := c.Apply(t.Context(), typedKey, op, client.ApplyOptions{})
		_, batchErr := c.BatchDo(t.Context(), client.Bucket{Type: "t", Name: "b"}, []client.BatchOp{{Kind: client.BatchUpdate, Key: "k", Update: op}}, client.BatchOptions{})
		if !errors.Is(err, client.ErrBadRequest) || !errors.Is(batchErr, client.ErrBadRequest) {
			t.Errorf("operation %d: got the errors %v and %v, want ErrBadRequest", i, err, batchErr)
		}
	}
	for i, opts := range []client.ApplyOptions{{Context: "c"}, {TTL: -1}, {TTL: 3600}, {RequestID: "x"}, {RequestID: client.NewRequestID(), IdempotencyKey: "k"}} {
		if _, err := c.Increment(t.Context(), typedKey, 1, opts); !errors.Is(err, client.ErrBadRequest) {
			t.Errorf("options %d: got %v, want ErrBadRequest", i, err)
		}
	}
	if _, err := c.Apply(t.Context(), client.Key{Bucket: "b", Key: "k"}, client.SetOp{}, client.ApplyOptions{}); !errors.Is(err, client.ErrBadRequest) {
		t.Errorf("a set in the default type: got %v, want ErrBadRequest", err)
	}
	if got := sent(); len(got) > 0 {
		t.Errorf("sent %+v", got)
	}
}

func TestIncrementInTheDefaultType(t *testing.T) {
	c, sent := serveUpdates(t, respondWith(200, "9007199254740993", "X-Cartwheel-Expires", "2031-01-02T03:04:05Z", "X-Cartwheel-Receipt", "replicas=2"))
	key := client.Key{Type: "default", Bucket: "b", Key: "k"}
	v, err := c.Increment(t.Context(), key, -5, client.ApplyOptions{ReturnValue: true, TTL: time.Minute, Quorum: client.Quorum{W: "3"}})
	if err != nil {
		t.Fatal(err)
	}
	if n, err := v.Counter(); err != nil || n != 1<<53+1 || v.Expires.Year() != 2031 || v.Receipt.Replicas != 2 {
		t.Errorf("got %d, %v from %+v", n, err, v)
	}
	got := sent()[0]
	if got.path != "/v1/buckets/b/counters/k" || got.body != "-5" || !strings.Contains(got.query, "returnvalue=true") || !strings.Contains(got.query, "w=3") ||
		got.header.Get("X-Cartwheel-Expires") != "+60000ms" || got.header.Get("X-Cartwheel-Request-Id") != v.RequestID {
		t.Errorf("sent %+v", got)
	}
	if v, err = c.GetTyped(t.Context(), key, client.TypedGetOptions{}); err != nil || v.Type != client.TypeCounter || sent()[1].path != got.path {
		t.Errorf("GetTyped returned %+v, %v", v, err)
	}
}

func TestTypedValues(t *testing.T) {
	read := func(body string) *client.TypedValue {
		c, sent := serveUpdates(t, respondWith(200, body))
		v, err := c.GetTyped(t.Context(), typedKey, client.TypedGetOptions{IncludeSketch: true})
		if err != nil || !strings.Contains(sent()[0].query, "include_sketch=true") {
			t.Fatalf("GetTyped of %s: %v after %+v", body, err, sent())
		}
		return v
	}
	huge := read(`{"type":"counter","value":18446744073709551617}`)
	if n, err := huge.Counter(); err == nil {
		t.Errorf("Counter returned %d for a value beyond int64", n)
	}
	if n, err := huge.BigCounter(); err != nil || n.String() != "18446744073709551617" {
		t.Errorf("BigCounter returned %v, %v", n, err)
	}
	if _, err := huge.Set(); !errors.Is(err, client.ErrWrongType) {
		t.Errorf("Set of a counter returned %v", err)
	}
	set := read(`{"type":"set","value":["a","b"],"context":"c1"}`)
	if elements, err := set.Set(); err != nil || !slices.Equal(elements, []string{"a", "b"}) || set.Context != "c1" {
		t.Errorf("Set returned %v, %v from %+v", elements, err, set)
	}
	sketch := read(`{"type":"hll","value":7,"sketch":"AQI="}`)
	if n, err := sketch.Estimate(); err != nil || n != 7 || string(sketch.Sketch) != "\x01\x02" {
		t.Errorf("Estimate returned %v, %v from %+v", n, err, sketch)
	}
	want := client.MapValue{
		Counters: map[string]int64{"a_b": 1<<53 + 1}, Sets: map[string][]string{"a_b": {"x"}},
		Maps: map[string]client.MapValue{"": {Flags: map[string]bool{"f": true}, Registers: map[string]string{"r": "v"}}},
	}
	m, err := read(`{"type":"map","value":{"a_b_counter":9007199254740993,"a_b_set":["x"],"_map":{"f_flag":true,"r_register":"v"}}}`).Map()
	if err != nil || !reflect.DeepEqual(m, want) {
		t.Errorf("Map returned %+v, %v", m, err)
	}
	if _, err := new(client.TypedValue).Counter(); err == nil {
		t.Error("a result without a value has a counter")
	}
	c, _ := serveUpdates(t, respondWith(404, `{"type":"set","error":"notfound"}`, "Content-Type", "application/json"))
	if _, err := c.GetTyped(t.Context(), typedKey, client.TypedGetOptions{}); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("a missing key: got %v", err)
	}
	c, _ = serveUpdates(t, respondWith(404, "Unknown bucket type: t"))
	if _, err := c.GetTyped(t.Context(), typedKey, client.TypedGetOptions{}); err == nil || errors.Is(err, client.ErrNotFound) {
		t.Errorf("an unknown bucket type: got %v", err)
	}
}

func TestUpdateRetriesShareOneRequestID(t *testing.T) {
	id := client.NewRequestID()
	for _, tc := range []struct {
		opts     client.ApplyOptions
		attempts string
	}{{client.ApplyOptions{}, "123"}, {client.ApplyOptions{RequestID: id}, "223"}, {client.ApplyOptions{RequestID: id, FirstAttempt: true}, "123"}} {
		c, sent := serveUpdates(t, loseResponse, respondWith(503, "W-value unsatisfied: 1/2"), respondWith(204, ""))
		v, err := c.Increment(t.Context(), typedKey, 1, tc.opts)
		if err != nil || v.RequestID == "" || tc.opts.RequestID != "" && v.RequestID != id {
			t.Fatalf("Increment(%+v) returned %+v, %v", tc.opts, v, err)
		}
		attempts := ""
		for _, got := range sent() {
			attempts += got.header.Get("X-Cartwheel-Attempt")
			if sentID := got.header.Get("X-Cartwheel-Request-Id"); sentID != v.RequestID {
				t.Errorf("an attempt has the request id %q, want %q", sentID, v.RequestID)
			}
		}
		if attempts != tc.attempts {
			t.Errorf("Increment(%+v) numbered its attempts %s, want %s", tc.opts, attempts, tc.attempts)
		}
	}
}

func TestUpdateErrors(t *testing.T) {
	notPresent := respondWith(412, "not_present: the element 'a' does not exist")
	for name, tc := range map[string]struct {
		responses []http.HandlerFunc
		is        error
		unknown   bool
	}{
		"wrong type":           {[]http.HandlerFunc{respondWith(409, "the key is not a set, because it has a value")}, client.ErrWrongType, false},
		"not present":          {[]http.HandlerFunc{notPresent}, client.ErrNotPresent, false},
		"reused id":            {[]http.HandlerFunc{respondWith(422, "")}, client.ErrRequestIDReused, false},
		"not ready":            {[]http.HandlerFunc{respondWith(503, "this node is not ready")}, client.ErrNotReady, false},
		"timeout":              {[]http.HandlerFunc{respondWith(503, "request timed out")}, client.ErrServerTimeout, true},
		"lost":                 {[]http.HandlerFunc{loseResponse, loseResponse}, client.ErrUnreachable, true},
		"lost and then absent": {[]http.HandlerFunc{loseResponse, notPresent}, client.ErrNotPresent, true},
	} {
		c, sent := serveUpdates(t, tc.responses...)
		_, err := c.Apply(t.Context(), typedKey, client.SetOp{Remove: []string{"a"}}, client.ApplyOptions{})
		unknown, isUnknown := errors.AsType[*client.IndeterminateError](err)
		if !errors.Is(err, tc.is) || isUnknown != tc.unknown {
			t.Errorf("%s: got %v, want %v with an unknown outcome: %t", name, err, tc.is, tc.unknown)
		} else if isUnknown && unknown.RequestID != sent()[0].header.Get("X-Cartwheel-Request-Id") {
			t.Errorf("%s: the error has the request id %q, which was not sent", name, unknown.RequestID)
		}
	}
	if errors.Is(&client.StatusError{Status: 409, Message: "too many siblings"}, client.ErrWrongType) {
		t.Error("a 409 for too many siblings matches ErrWrongType")
	}
}

func TestBatchOfUpdates(t *testing.T) {
	c, sent := serveUpdates(t, respondWith(200, `{"key":"a","status":204,"receipt":"replicas=2"}
{"key":"b","status":200,"type":"set","value":["x"],"context":"c2","expires":"2031-01-02T03:04:05Z"}
{"key":"c","status":503,"error":"W-value unsatisfied: 1/2"}
{"key":"d","status":412,"error":"not_present"}
`))
	id, op := client.NewRequestID(), client.SetOp{Remove: []string{"y"}}
	r, err := c.BatchDo(t.Context(), client.Bucket{Type: "sets", Name: "b"}, []client.BatchOp{
		{Kind: client.BatchUpdate, Key: "a", Update: op, Context: "c1", RequestID: id, Value: client.Value{TTL: time.Second}},
		{Kind: client.BatchGet, Key: "b"}, {Kind: client.BatchUpdate, Key: "c", Update: op}, {Kind: client.BatchUpdate, Key: "d", Update: op},
	}, client.BatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	want := `{"op":"update","key":"a","expires":"+1000ms","context":"c1","request_id":"` + id + `","update":{"remove_all":["y"]}}` + "\n"
	if got := sent()[0]; !strings.HasPrefix(got.body, want) || got.header.Get("X-Cartwheel-Attempt") != "2" {
		t.Errorf("sent %+v, want a possible retry that starts with %s", got, want)
	}
	if r[0].Err != nil || r[0].Typed.Receipt.Replicas != 2 || r[0].Typed.RequestID != id {
		t.Errorf("the update returned %+v", r[0])
	}
	if elements, err := r[1].Typed.Set(); err != nil || !slices.Equal(elements, []string{"x"}) || r[1].Typed.Context != "c2" || r[1].Typed.Expires.IsZero() {
		t.Errorf("the get returned %+v, %v", r[1].Typed, err)
	}
	if unknown, ok := errors.AsType[*client.IndeterminateError](r[2].Err); !ok || unknown.RequestID != r[2].RequestID {
		t.Errorf("the missed quorum returned %v", r[2].Err)
	}
	if _, unknown := errors.AsType[*client.IndeterminateError](r[3].Err); unknown || !errors.Is(r[3].Err, client.ErrNotPresent) || r[3].Typed != nil {
		t.Errorf("the rejected removal returned %+v", r[3])
	}
}

func TestOnlyEndpointIsRetriedWhileItStarts(t *testing.T) {
	c, sent := serveUpdates(t, respondWith(503, "this node is not ready: it is starting (opening the store)"), respondWith(204, ""))
	if _, err := c.Apply(t.Context(), typedKey, client.SetOp{Add: []string{"a"}}, client.ApplyOptions{}); err != nil || len(sent()) != 2 {
		t.Errorf("after %d requests: %v", len(sent()), err)
	}
}
