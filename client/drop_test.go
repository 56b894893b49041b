package client_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
)

func TestResumedDropKeepsCutoffTime(t *testing.T) {
	const before = "2026-01-31T12:00:00.123Z"
	responses := []string{`"total":9,"dropped":4,"kept":1`, `"total":5,"dropped":1,"error":"stopping"`, `"total":4,"dropped":2,"kept":2,"done":true`}
	var requests atomic.Int64
	handler := func(w http.ResponseWriter, r *http.Request) {
		n := requests.Add(1)
		if r.FormValue("confirm") != "a+b" || (r.FormValue("before") == before) != (n > 1) {
			t.Errorf("request %d is %s", n, r.URL)
		}
		fmt.Fprintf(w, "{\"before\":%q,%s}\n", before, responses[n-1])
	}
	node := func(*requestLog) http.HandlerFunc { return handler }
	withCluster(t, client.Config{}, nodes{"a": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
		got, err := c.DropBucket(t.Context(), client.Bucket{Name: "a+b"}, client.DropOptions{})
		if err != nil || got.Total != 9 || got.Dropped != 7 || got.Kept != 2 {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestStartedDropRetriesTemporaryFailuresForRetryFor(t *testing.T) {
	for name, test := range map[string]struct {
		hasStarted   bool
		status       int
		outage       time.Duration
		wantsSuccess bool
	}{
		"a restart":        {true, http.StatusServiceUnavailable, 30 * time.Second, true},
		"a long outage":    {true, http.StatusServiceUnavailable, 2 * time.Minute, false},
		"a revoked token":  {true, http.StatusForbidden, 30 * time.Second, false},
		"before the start": {false, http.StatusServiceUnavailable, 30 * time.Second, false},
	} {
		node := func(*requestLog) http.HandlerFunc {
			start := time.Now()
			var requests atomic.Int64

			return func(w http.ResponseWriter, _ *http.Request) {
				switch {
				case requests.Add(1) == 1 && test.hasStarted:
					fmt.Fprintln(w, `{"before":"2026-01-31T12:00:00Z","total":9,"dropped":4}`)
				case time.Since(start) < test.outage:
					http.Error(w, "refused", test.status)
				default:
					fmt.Fprintln(w, `{"before":"2026-01-31T12:00:00Z","total":5,"dropped":5,"done":true}`)
				}
			}
		}

		withCluster(t, client.Config{}, nodes{"a": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
			got, err := c.DropBucket(t.Context(), client.Bucket{Name: "b"}, client.DropOptions{RetryFor: time.Minute})
			if (err == nil) != test.wantsSuccess || err == nil && got.Dropped != 9 {
				t.Errorf("%s: got %+v, %v", name, got, err)
			}
		})
	}
}
