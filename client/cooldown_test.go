package client_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
)

func TestClientLeavesANodeWhoseQuorumsFail(t *testing.T) {
	var isHealed atomic.Bool
	nodes := map[string]func(*requestLog) http.HandlerFunc{
		"a": func(l *requestLog) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				if isHealed.Load() || r.URL.Path == "/ping" {
					replyHandler(l, "a", 204, "")(w, r)
					return
				}
				replyHandler(l, "a", 503, "W-value unsatisfied: 1/2\n")(w, r)
			}
		},
		"b": func(l *requestLog) http.HandlerFunc { return replyHandler(l, "b", 204, "") },
	}

	withCluster(t, client.Config{}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		countWritesAtA := func() int {
			for range 80 {
				if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(100 * time.Millisecond)
			}
			used, _ := l.drain()
			return strings.Count(used, "a")
		}

		// Each cooldown with its probes takes a little more than three of the eight seconds.
		if got := countWritesAtA(); got != 3 {
			t.Errorf("the failing node got %d of 80 writes, want 3", got)
		}

		isHealed.Store(true)
		if got := countWritesAtA(); got < 20 {
			t.Errorf("the healed node got only %d of 80 writes", got)
		}
	})
}
