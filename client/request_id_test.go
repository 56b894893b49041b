package client_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/client"
)

// Nodes of release 0.8.0 and older refuse the dashes of a UUID.
func TestUUIDIsSentWithoutDashes(t *testing.T) {
	const uuid, digits = "123e4567-e89b-12d3-a456-426614174000", "123e4567e89b12d3a456426614174000"
	handler := func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if sent := r.Header.Get("X-Cartwheel-Request-Id") + string(body); err != nil || !strings.Contains(sent, digits) {
			t.Errorf("%s has sent %q, %v", r.URL, sent, err)
		}
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		w.Header().Set("Content-Type", "application/x-ndjson")
		fmt.Fprintln(w, `{"key":"k","status":204}`)
	}
	node := func(*requestLog) http.HandlerFunc { return handler }
	withCluster(t, client.Config{}, nodes{"a": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
		if _, err := c.Delete(t.Context(), client.Key{Bucket: "b", Key: "k"}, client.DeleteOptions{RequestID: uuid}); err != nil {
			t.Error(err)
		}
		ops := []client.BatchOp{{Kind: client.BatchDelete, Key: "k", RequestID: uuid}}
		if results, err := c.BatchDo(t.Context(), client.Bucket{Name: "b"}, ops, client.BatchOptions{}); err != nil || results[0].Err != nil {
			t.Errorf("%+v, %v", results, err)
		}
	})
}
