package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"cartwheel/client"
)

// The node needs the id and the attempt number to keep a retry from replacing a newer value.
func TestWriteWithoutAContextIsOneRequestForEachAttempt(t *testing.T) {
	for _, name := range []string{"put", "delete"} {
		var mu sync.Mutex
		var sent []string
		ids := map[string]bool{}
		node := func(*requestLog) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()

				ids[r.Header.Get("X-Cartwheel-Request-Id")] = true
				sent = append(sent, fmt.Sprint(strings.ToLower(r.Method), " ", r.URL.Path[:4], " ", r.Header.Get("X-Cartwheel-Attempt")))
				if len(sent) == 1 {
					panic(http.ErrAbortHandler) // The write may have been executed.
				}
				w.WriteHeader(http.StatusNoContent)
			}
		}

		withCluster(t, client.Config{}, nodes{"a": node, "b": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
			var err error
			if name == "put" {
				_, err = c.Put(t.Context(), key, client.Value{Body: []byte("v")}, client.PutOptions{})
			} else {
				_, err = c.Delete(t.Context(), key, client.DeleteOptions{})
			}

			method := map[string]string{"put": "post", "delete": "delete"}[name]
			want := []string{method + " /v1/ 1", method + " /v1/ 2"}
			if err != nil || !slices.Equal(sent, want) || len(ids) != 1 || ids[""] {
				t.Errorf("sent %q with the ids %v, and got %v; want %q", sent, ids, err, want)
			}
		})
	}
}

// A possible retry must not take a new context, which could cover values that were written after its first attempt.
func TestOnlyANewDeleteFallsBackToOneReplica(t *testing.T) {
	const fallback, refusal = "DELETE, HEAD r=1, DELETE context", "DELETE"
	one := client.Quorum{RW: "1"}
	for _, tc := range []struct {
		opts client.DeleteOptions
		want string
	}{
		{client.DeleteOptions{Quorum: one}, fallback},
		{client.DeleteOptions{Quorum: client.Quorum{Consistency: client.ConsistencyEventual}}, fallback},
		{client.DeleteOptions{Quorum: one, RequestID: client.NewRequestID(), FirstAttempt: true}, fallback},
		{client.DeleteOptions{Quorum: one, RequestID: client.NewRequestID()}, refusal},
		{client.DeleteOptions{Quorum: one, IdempotencyKey: "order-1"}, refusal},
		{client.DeleteOptions{Quorum: client.Quorum{RW: "1", W: "1"}}, refusal},
		{client.DeleteOptions{}, refusal},
	} {
		sent := make(chan string, 10)
		c := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch context := r.Header.Get("X-Riak-Vclock"); {
			case r.Method == http.MethodHead:
				sent <- "HEAD r=" + r.URL.Query().Get("r")
				w.Header().Set("X-Cartwheel-Context", "context")
			case context == "":
				sent <- r.Method
				http.Error(w, "the quorum R=2 was not reached, because only 1 replica responded", http.StatusServiceUnavailable)
			default:
				sent <- r.Method + " " + context
				w.WriteHeader(http.StatusNoContent)
			}
		})

		_, err := c.Delete(t.Context(), key, tc.opts)
		var got []string
		for len(sent) > 0 {
			got = append(got, <-sent)
		}

		_, isRefused := errors.AsType[*client.QuorumError](err)
		if strings.Join(got, ", ") != tc.want || isRefused != (tc.want == refusal) || !isRefused && err != nil {
			t.Errorf("%+v: sent %q, and got %v", tc.opts, got, err)
		}
	}
}
