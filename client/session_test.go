package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

const sessionHeader = "X-Cartwheel-Session"

// sessionNode is a fake node that numbers its tokens, and records the session header of each request.
type sessionNode struct {
	mu       sync.Mutex
	received []string
	status   int // the status of all responses, or 0 for 204
}

func (n *sessionNode) serve(w http.ResponseWriter, r *http.Request) {
	time.Sleep(time.Millisecond) // Concurrent calls then overlap.
	n.mu.Lock()
	defer n.mu.Unlock()
	n.received = append(n.received, r.Header.Get(sessionHeader))
	w.Header().Set(sessionHeader, fmt.Sprint("t", len(n.received)))
	if n.status != 0 {
		setErrorCode(w, "session unsatisfied")
		http.Error(w, "session unsatisfied: no reachable replica has the writes", n.status)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// withSessionNodes runs f in a synctest bubble, with a client of one endpoint for each handler.
func withSessionNodes(t *testing.T, f func(t *testing.T, c *client.Client), handlers ...http.HandlerFunc) {
	synctest.Test(t, func(t *testing.T) {
		var network pipeNet
		httpClient, closeIdle := network.client()
		defer closeIdle()
		cfg := client.Config{HTTPClient: httpClient}
		for i, h := range handlers {
			cfg.Endpoints = append(cfg.Endpoints, fmt.Sprintf("n%d:80", i))
			defer network.serve(cfg.Endpoints[i], h)()
		}
		f(t, newClient(t, cfg))
	})
}

func TestSessionTokens(t *testing.T) {
	var node sessionNode
	withSessionNodes(t, func(t *testing.T, c *client.Client) {
		s, key := c.Session(), client.Key{Bucket: "b", Key: "k"}
		put := func(c *client.Client, key client.Key) error {
			_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
			return err
		}
		wantSent := func(what, want string, err error) {
			t.Helper()
			if got := node.received[len(node.received)-1]; err != nil || got != want {
				t.Fatalf("%s sent %q and returned %v; want %q", what, got, err, want)
			}
		}
		wantSent("the first write", "new", put(s.Client, key))
		_, err := s.Increment(t.Context(), client.Key{Type: "default", Bucket: "b", Key: "k"}, 1, client.ApplyOptions{})
		wantSent("an increment of the same key", "t1", err)
		wantSent("another key", "new", put(s.Client, client.Key{Bucket: "b", Key: "keys"}))
		wantSent("the plain client", "", put(c, key))

		imported := c.Session()
		for _, bad := range []string{"x", "s1.!", "s1.e30", "s1.W3siayI6Ii94IiwidCI6WyJhLGIiXX1d"} {
			if err := imported.Import(bad); !errors.Is(err, client.ErrBadRequest) {
				t.Errorf("Import(%q) = %v", bad, err)
			}
		}
		wantSent("an imported session", "t2", errors.Join(imported.Import(s.Export()), put(imported.Client, key)))

		// Ten concurrent writes leave ten tokens. The next call first joins eight of them.
		var writers sync.WaitGroup
		for range 10 {
			writers.Go(func() {
				if err := put(s.Client, key); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		err = put(s.Client, key)
		if got := node.received[15:]; err != nil || len(got) != 2 || strings.Count(got[0], ",") != 7 || strings.Count(got[1], ",") != 2 || !strings.HasPrefix(got[1], "t16,") {
			t.Fatalf("after concurrent writes, the session sent %q and returned %v", got, err)
		}

		// A failure does not extend the life of a token.
		time.Sleep(4 * time.Minute)
		node.status = http.StatusServiceUnavailable
		if _, err := s.Get(t.Context(), key, client.GetOptions{}); !errors.Is(err, client.ErrSession) {
			t.Errorf("an unsatisfied read returned %v", err)
		}
		wantSent("a read after four minutes", "t17", nil)
		time.Sleep(2 * time.Minute)
		node.status = 0
		wantSent("a write after six minutes", "new", put(s.Client, key))
	}, node.serve)
}

func TestSessionSkipsOlderNodes(t *testing.T) {
	var node sessionNode
	var ids []string
	recordID := func(r *http.Request) { ids = append(ids, r.Header.Get("X-Cartwheel-Request-Id")) }
	older := func(w http.ResponseWriter, r *http.Request) { recordID(r) }
	key := client.Key{Bucket: "b", Key: "k"}
	withSessionNodes(t, func(t *testing.T, c *client.Client) {
		repeated := false
		for range 2 { // The client rotates its endpoints, so one of the writes starts at the older node.
			ids = nil
			if _, err := c.Session().Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
				t.Fatal(err)
			}
			repeated = repeated || len(ids) == 2 && ids[0] == ids[1]
		}
		if !repeated {
			t.Error("no write was repeated under its id")
		}
	}, older, func(w http.ResponseWriter, r *http.Request) { recordID(r); node.serve(w, r) })

	withSessionNodes(t, func(t *testing.T, c *client.Client) {
		s := c.Session()
		_, readErr := s.Get(t.Context(), key, client.GetOptions{})
		_, writeErr := s.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		_, batchErr := s.BatchDo(t.Context(), client.Bucket{Name: "b"}, []client.BatchOp{{Kind: client.BatchPut, Key: "k"}}, client.BatchOptions{})
		for _, err := range []error{readErr, writeErr, batchErr} {
			if _, unknown := errors.AsType[*client.IndeterminateError](err); !errors.Is(err, client.ErrSession) || unknown != (err == writeErr) {
				t.Errorf("with only an older node, the error is %v", err)
			}
		}
	}, older)
}
