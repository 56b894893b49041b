package client_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
)

// everyWrite has a call for each kind of write. None of them chooses its id.
var everyWrite = map[string]func(*testing.T, *client.Client) error{
	"put": func(t *testing.T, c *client.Client) error {
		_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		return err
	},
	"create": func(t *testing.T, c *client.Client) error {
		_, _, err := c.Create(t.Context(), client.Bucket{Name: "b"}, client.Value{}, client.PutOptions{})
		return err
	},
	"delete": func(t *testing.T, c *client.Client) error {
		_, err := c.Delete(t.Context(), key, client.DeleteOptions{})
		return err
	},
	"increment": func(t *testing.T, c *client.Client) error {
		_, err := c.Increment(t.Context(), client.Key{Type: "counters", Bucket: "b", Key: "k"}, 1, client.ApplyOptions{})
		return err
	},
	"batch put":    inBatch(client.BatchOp{Kind: client.BatchPut, Key: "k"}),
	"batch update": inBatch(client.BatchOp{Kind: client.BatchUpdate, Key: "k", Update: client.CounterOp(1)}),
}

func inBatch(ops ...client.BatchOp) func(*testing.T, *client.Client) error {
	return func(t *testing.T, c *client.Client) error {
		results, err := c.BatchDo(t.Context(), client.Bucket{Type: "t", Name: "b"}, ops, client.BatchOptions{})
		if err != nil {
			return err
		}
		return results[0].Err
	}
}

// sentWrite describes the first write of a request.
type sentWrite struct{ method, id, attempt string }

// forgetfulNode records each write, and responds that the key may have forgotten it.
func forgetfulNode(t *testing.T, sent *[]sentWrite) func(*requestLog) http.HandlerFunc {
	handler := func(w http.ResponseWriter, r *http.Request) {
		var line struct {
			RequestID string `json:"request_id"`
		}
		isBatch := r.Header.Get("Content-Type") == "application/x-ndjson"
		if isBatch {
			if err := json.NewDecoder(r.Body).Decode(&line); err != nil {
				t.Error(err)
			}
		}
		_, _ = io.Copy(io.Discard, r.Body)

		id := cmp.Or(line.RequestID, r.Header.Get("X-Cartwheel-Request-Id"), r.Header.Get("Idempotency-Key"))
		*sent = append(*sent, sentWrite{r.Method, id, r.Header.Get("X-Cartwheel-Attempt")})

		if isBatch {
			w.Header().Set("Content-Type", "application/x-ndjson")
		} else {
			w.Header().Set("X-Cartwheel-Outcome", "unknown")
			w.WriteHeader(http.StatusConflict)
		}
		for range 2 {
			fmt.Fprintln(w, `{"key":"k","status":409,"code":"outcome_unknown","outcome":"unknown","error":"forgotten"}`)
		}
	}
	return func(*requestLog) http.HandlerFunc { return handler }
}

// isTimed reports whether an id has the current time, followed by the tag of a timed id.
func isTimed(id string) bool {
	return len(id) == 32 && strings.HasPrefix(id, fmt.Sprintf("%012x8ca79e", time.Now().UnixMilli()))
}

// The first endpoint refuses the connection, so the second one still gets attempt 1.
func TestWriteHasTimedIDAndEndsIfItIsForgotten(t *testing.T) {
	for name, write := range everyWrite {
		var sent []sentWrite
		cluster := nodes{"a": nil, "b": forgetfulNode(t, &sent), "c": forgetfulNode(t, &sent)}
		withCluster(t, client.Config{}, cluster, func(t *testing.T, c *client.Client, _ *requestLog) {
			err := write(t, c)

			unknown, ok := errors.AsType[*client.IndeterminateError](err)
			if !ok || !unknown.Forgotten || unknown.Linearizable {
				t.Errorf("%s: the error is %#v, want a forgotten write of an ordinary key", name, err)
			}
			if len(sent) != 1 || sent[0].attempt != "1" || !isTimed(sent[0].id) {
				t.Fatalf("%s: the nodes have received %+v, want attempt 1 with a timed id", name, sent)
			}
			if sent[0].method == http.MethodPut {
				t.Errorf("%s: the request is a PUT, which nginx would repeat", name)
			}
		})
	}
}

func TestIDThatCannotBeAttemptOneIsNotTimed(t *testing.T) {
	var sent []sentWrite
	withCluster(t, client.Config{}, nodes{"a": forgetfulNode(t, &sent)}, func(t *testing.T, c *client.Client, _ *requestLog) {
		stored := client.NewRequestID()
		write := inBatch(client.BatchOp{Kind: client.BatchPut, Key: "k"}, client.BatchOp{Kind: client.BatchPut, Key: "k", RequestID: stored})
		if err := write(t, c); err == nil {
			t.Error("the forgotten write has succeeded")
		}

		if len(sent) != 1 || sent[0].attempt != "" || isTimed(sent[0].id) || isTimed(stored) {
			t.Errorf("the node has received %+v, and the stored id is %s; want no attempt number and no timed id", sent, stored)
		}
	})
}

// A second delete with a newly read context could remove a value that has followed the lost attempt.
func TestDeleteDoesNotStartAgainAfterLostResponse(t *testing.T) {
	cluster := nodes{
		"a": func(l *requestLog) http.HandlerFunc { return abortHandler(l, "a") },
		"b": statusNode(http.StatusServiceUnavailable, "R-value unsatisfied: 1/2")("b"),
	}
	withCluster(t, client.Config{}, cluster, func(t *testing.T, c *client.Client, l *requestLog) {
		_, err := c.Delete(t.Context(), key, client.DeleteOptions{Quorum: client.Quorum{RW: "1"}})

		if _, ok := errors.AsType[*client.IndeterminateError](err); !ok {
			t.Errorf("the error is %v, want an unknown outcome", err)
		}
		if asked, _ := l.drain(); asked != "a b" {
			t.Errorf("the requests went to %q, want only the two attempts", asked)
		}
	})
}
