package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// A node executes part of a batch and crashes. If the retry fails in any way, the outcome of the
// remaining operations is unknown.
func TestFailedBatchRetryIsIndeterminate(t *testing.T) {
	for name, then := range map[string]func(w http.ResponseWriter){
		"overloaded":  func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) },
		"rejected":    func(w http.ResponseWriter) { w.WriteHeader(http.StatusNotFound) },
		"unreachable": nil,
	} {
		t.Run(name, func(t *testing.T) {
			first := &batchNode{ids: map[string]int{}, breakAfter: 1}
			var requests atomic.Int64
			srv := httptest.NewServer(asNode(func(w http.ResponseWriter, r *http.Request) {
				if requests.Load() == 1 {
					first.ServeHTTP(w, r)
				} else {
					then(w)
				}
			}))
			defer srv.Close()
			transport := &http.Transport{}
			defer transport.CloseIdleConnections()
			c := client.NewForSockets(t, client.Config{Endpoints: []string{srv.URL}, HTTPClient: &http.Client{
				Transport: transportFunc(func(r *http.Request) (*http.Response, error) {
					if requests.Add(1) > 1 && then == nil {
						return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
					}
					return transport.RoundTrip(r)
				}),
			}})
			got, err := c.BatchDo(t.Context(), client.Bucket{Name: "b"}, putOps(3), client.BatchOptions{})
			if _, indeterminate := errors.AsType[*client.IndeterminateError](err); !indeterminate || requests.Load() < 2 {
				t.Errorf("got %v, want an IndeterminateError after a retry", err)
			}
			if got[0].Err != nil || got[1].Err != err || got[2].Err != err {
				t.Errorf("%v, %v, %v", got[0].Err, got[1].Err, got[2].Err)
			}
		})
	}
}

// A batch that the caller cancels does not count as a failure of the endpoint.
func TestCanceledBatchIsNotEndpointFailure(t *testing.T) {
	partialResponse := func(*requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, `{"key":"0","status":204}`+"\n")
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	}
	withCluster(t, client.Config{}, map[string]func(*requestLog) http.HandlerFunc{"a": partialResponse}, func(t *testing.T, c *client.Client, _ *requestLog) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		got, err := c.BatchDo(ctx, client.Bucket{Name: "b"}, putOps(2), client.BatchOptions{})
		if _, indeterminate := errors.AsType[*client.IndeterminateError](err); !indeterminate || got[0].Err != nil || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("canceled: %+v, %v", got[0], err)
		}
		if h := c.Health()[0]; h.Failures != 0 || !h.RestsUntil.IsZero() {
			t.Errorf("the cancellation counted as a failure: %+v", h)
		}
	})
}

// A 503 from a node that is not ready must not hide the failure of an attempt at another node,
// which may have stored the write.
func TestNotReadyDoesNotHideEarlierFailure(t *testing.T) {
	const starting = "this node is not ready: it has not joined a cluster yet; wait until /readyz returns 200\n"

	notReady, unmet := statusNode(503, starting), statusNode(503, "DW-value unsatisfied: 1/2\nThe write may have been stored on fewer replicas than requested and may still become visible.\n")
	for _, tc := range []struct {
		name  string
		nodes nodes
		says  string
		doubt bool
	}{
		{"a missed quorum", nodes{"a": unmet("a"), "b": notReady("b")}, "DW-value unsatisfied: 1/2", false},
		{"not ready, then a missed quorum", nodes{"a": notReady("a"), "b": unmet("b")}, "DW-value unsatisfied: 1/2", false},
		{"a broken connection", nodes{"a": func(l *requestLog) http.HandlerFunc { return abortHandler(l, "a") }, "b": notReady("b")}, "EOF", true},
		{"a refused connection", nodes{"a": nil, "b": notReady("b")}, "not ready", false},
		{"no node is ready", nodes{"a": notReady("a"), "b": notReady("b")}, "not ready", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withCluster(t, client.Config{}, tc.nodes, func(t *testing.T, c *client.Client, _ *requestLog) {
				_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
				_, indeterminate := errors.AsType[*client.IndeterminateError](err)
				if indeterminate != tc.doubt || err == nil || !strings.Contains(err.Error(), tc.says) {
					t.Errorf("%v: indeterminate %t, want %t and %q", err, indeterminate, tc.doubt, tc.says)
				}
			})
		})
	}
}

// A node that rejects a retry does not know the outcome of the first attempt at another node.
func TestRejectedRetryIsIndeterminate(t *testing.T) {
	broken := func(l *requestLog) http.HandlerFunc { return abortHandler(l, "a") }
	condition := client.Conditions{IfNoneMatch: "*"}
	for _, tc := range []struct {
		name       string
		first      func(*requestLog) http.HandlerFunc
		status     int
		body       string
		conditions client.Conditions
		doubt      bool
	}{
		{"an unknown bucket type", broken, 404, "Unknown bucket type: t", client.Conditions{}, true},
		{"too many siblings", broken, 409, "the object has too many siblings\n", client.Conditions{}, true},
		{"a context is required", broken, 428, "\n", client.Conditions{}, true},
		{"a failed condition covers both attempts", broken, 412, "\n", condition, false},
		{"the first attempt was never sent", nil, 404, "Unknown bucket type: t", client.Conditions{}, false},
		{"the first node was not ready", statusNode(503, "this node is not ready: it has no ring yet\n")("a"), 409, "\n", client.Conditions{}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			nodes := map[string]func(*requestLog) http.HandlerFunc{"a": tc.first, "b": statusNode(tc.status, tc.body)("b")}
			for _, write := range []func(*testing.T, *client.Client) error{
				func(t *testing.T, c *client.Client) error {
					_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{Conditions: tc.conditions})
					return err
				},
				func(t *testing.T, c *client.Client) error {
					_, err := c.Delete(t.Context(), key, client.DeleteOptions{Context: "c", Conditions: tc.conditions})
					return err
				},
			} {
				withCluster(t, client.Config{}, nodes, func(t *testing.T, c *client.Client, _ *requestLog) {
					err := write(t, c)
					_, indeterminate := errors.AsType[*client.IndeterminateError](err)
					if _, refused := errors.AsType[*client.StatusError](err); indeterminate != tc.doubt || !refused {
						t.Errorf("%v: indeterminate %t, want %t", err, indeterminate, tc.doubt)
					}
				})
			}
		})
	}
}

// A request id is scoped to one key, so a retried Create would generate a second key. Create must
// send the id as an idempotency key instead.
func TestCreateWithRequestIDCreatesOneKey(t *testing.T) {
	const id = "00112233445566778899aabbccddeeff"
	created := map[string]bool{}
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		name := r.Header.Get("Idempotency-Key")
		if name == "" {
			name = fmt.Sprint("random", len(created))
		}
		created[name] = true
		w.Header().Set("Location", "/buckets/b/keys/"+name)
		w.WriteHeader(http.StatusCreated)
	})
	for range 2 {
		if _, _, err := c.Create(t.Context(), client.Bucket{Name: "b"}, client.Value{}, client.PutOptions{RequestID: id}); err != nil {
			t.Fatal(err)
		}
	}
	if len(created) != 1 {
		t.Errorf("one write created the keys %v", created)
	}
	_, _, err := c.Create(t.Context(), client.Bucket{Name: "b"}, client.Value{}, client.PutOptions{RequestID: id, IdempotencyKey: "x"})
	if !errors.Is(err, client.ErrBadRequest) {
		t.Errorf("both a request id and an idempotency key: %v", err)
	}
}

// Sequential requests share one connection.
func TestConnectionsAreReused(t *testing.T) {
	streamed := func(w http.ResponseWriter, lines ...string) {
		for _, line := range lines {
			_, _ = io.WriteString(w, line+"\n")
			_ = http.NewResponseController(w).Flush()
		}
	}
	var connections atomic.Int64
	srv := httptest.NewUnstartedServer(asNode(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case strings.HasSuffix(r.URL.Path, "/batch"):
			streamed(w, `{"key":"0","status":204}`, `{"key":"1","status":204}`)
		case r.URL.Query().Has("keys"):
			streamed(w, `{"keys":["a"]}`, `{"keys":[]}`)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
		<-time.After(time.Millisecond) // makes the end of the body arrive separately
	}))
	srv.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			connections.Add(1)
		}
	}
	srv.Start()
	defer srv.Close()
	// In real time, net/http discards a connection if the goroutine that wrote the request is delayed by 50 ms.
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, client.Config{Endpoints: []string{srv.URL}})
		for name, request := range map[string]func() error{
			"batch": func() error {
				_, err := c.BatchDo(t.Context(), client.Bucket{Name: "b"}, putOps(2), client.BatchOptions{})
				return err
			},
			"list": func() error {
				_, err := collect(c.Keys(t.Context(), client.Bucket{Name: "b"}, client.ListOptions{}))
				return err
			},
			"put": func() error {
				_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
				return err
			},
		} {
			connections.Store(0)
			for range 5 {
				if err := request(); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			if n := connections.Load(); n > 1 {
				t.Errorf("%s: five requests took %d new connections", name, n)
			}
		}
	})
}
