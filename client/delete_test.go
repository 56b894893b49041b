package client_test

import (
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"

	"cartwheel/client"
)

// A Delete without a context reads the context once, and sends it with every attempt. A node that
// missed the first attempt therefore cannot delete a newer value.
func TestDeleteReadsContextOnce(t *testing.T) {
	var mu sync.Mutex
	var sent []string // the method and the context of each request
	found := http.StatusOK
	node := func(*requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			sent = append(sent, r.Method+" "+r.Header.Get("X-Riak-Vclock"))
			switch {
			case r.Method == http.MethodHead:
				w.Header().Set("X-Riak-Vclock", []string{"first", "later"}[min(len(sent)-1, 1)])
				w.WriteHeader(found)
			case len(sent) < 3:
				panic(http.ErrAbortHandler) // the delete may have been executed
			default:
				w.WriteHeader(http.StatusNoContent)
			}
		}
	}
	withCluster(t, client.Config{}, nodes{"a": node, "b": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
		_, err := c.Delete(t.Context(), key, client.DeleteOptions{})
		if want := []string{"HEAD ", "DELETE first", "DELETE first"}; err != nil || !slices.Equal(sent, want) {
			t.Errorf("sent %q, %v; want %q", sent, err, want)
		}
		sent, found = nil, http.StatusNotFound
		_, err = c.Delete(t.Context(), key, client.DeleteOptions{})
		if want := []string{"HEAD "}; !errors.Is(err, client.ErrNotFound) || !slices.Equal(sent, want) {
			t.Errorf("of a missing key: sent %q, %v; want %q", sent, err, want)
		}
	})
}

func TestDeleteReadsAMajorityAndSendsNoContextForASketch(t *testing.T) {
	for _, tc := range []struct {
		quorum            client.Quorum
		contentType, want string
	}{
		{client.Quorum{}, "text/plain", "pr=quorum context=c"},
		{client.Quorum{RW: "2"}, "application/riak_set", "pr=quorum context=c"},
		{client.Quorum{PR: "all"}, "text/plain", "pr=all context=c"},
		{client.Quorum{RW: "1"}, "text/plain", "pr= context=c"},
		{client.Quorum{Consistency: client.ConsistencyEventual}, "text/plain", "pr= context=c"},
		{client.Quorum{}, "application/riak_hll", "pr=quorum context="},
	} {
		sent := make(chan string, 2)
		node := func(*requestLog) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodDelete {
					sent <- "context=" + r.Header.Get("X-Riak-Vclock")
					w.WriteHeader(http.StatusNoContent)
					return
				}

				sent <- "pr=" + r.URL.Query().Get("pr")
				w.Header().Set("X-Riak-Vclock", "c")
				w.Header().Set("Content-Type", tc.contentType)
			}
		}
		withCluster(t, client.Config{}, nodes{"a": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
			if _, err := c.Delete(t.Context(), key, client.DeleteOptions{Quorum: tc.quorum}); err != nil {
				t.Fatal(err)
			}
			if got := <-sent + " " + <-sent; got != tc.want {
				t.Errorf("%+v: sent %q", tc, got)
			}
		})
	}
}
