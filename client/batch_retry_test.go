package client_test

import (
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"

	"cartwheel/client"
)

func TestBatchWriteFailsOverAfter503(t *testing.T) {
	const (
		missedQuorum = `{"key":"k","status":503,"error":"W-value unsatisfied: 1/2"}`
		notApplied   = `{"key":"k","status":503,"error":"no majority","outcome":"not-applied"}`
		stored       = `{"key":"k","status":204}`
	)
	describe := func(err error) string {
		refusal, isRefusal := errors.AsType[*client.QuorumError](err)
		switch {
		case err == nil:
			return "stored"
		case errors.As(err, new(*client.IndeterminateError)):
			return "unknown"
		case isRefusal && refusal.NotApplied:
			return "not applied"
		case isRefusal:
			return "503"
		}
		return err.Error()
	}
	for name, tc := range map[string]struct{ first, second, want string }{
		"the second node stores it":          {missedQuorum, stored, "stored"},
		"a timeout is final":                 {`{"key":"k","status":503,"error":"request timed out"}`, stored, "503"},
		"a rejection hides no earlier write": {missedQuorum, `{"key":"k","status":403,"error":"denied"}`, "503"},
		"no node applies it":                 {notApplied, notApplied, "not applied"},
		"the second response is lost":        {notApplied, "", "unknown"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var network pipeNet
			for addr, result := range map[string]string{"a:80": tc.first, "b:80": tc.second} {
				defer network.serve(addr, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, result) })()
			}
			httpClient, closeIdle := network.client()
			defer closeIdle()
			c := newClient(t, client.Config{Endpoints: []string{"a:80", "b:80"}, HTTPClient: httpClient})
			results, err := c.BatchDo(t.Context(), client.Bucket{Name: "b"}, []client.BatchOp{{Kind: client.BatchPut, Key: "k"}}, client.BatchOptions{})
			if got := describe(results[0].Err); err != nil || got != tc.want {
				t.Errorf("%s: got %s and %v, want %s", name, got, err, tc.want)
			}
		})
	}
}

func TestBatchFailoverKeepsAnOutcomeUnknown(t *testing.T) {
	notApplied := respondWith(200, `{"key":"k","status":503,"error":"no majority","outcome":"not-applied"}`)
	for name, nodes := range map[string][]http.HandlerFunc{
		"a server error":                    {notApplied, respondWith(500, "{}")},
		"a lost response, then a rejection": {notApplied, loseResponse, respondWith(200, `{"key":"k","status":403,"error":"denied"}`)},
	} {
		synctest.Test(t, func(t *testing.T) {
			ops := []client.BatchOp{{Kind: client.BatchPut, Key: "k"}}
			results, err := failoverClient(t, nodes...).BatchDo(t.Context(), client.Bucket{Type: "consistent", Name: "b"}, ops, client.BatchOptions{})
			if err != nil || !errors.As(results[0].Err, new(*client.IndeterminateError)) {
				t.Errorf("%s: got %v and %v", name, results[0].Err, err)
			}
		})
	}
}
