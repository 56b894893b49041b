package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"cartwheel/client"
)

// A node dies after it has received a conditional write on a reused connection. If net/http resent
// the write, its failure to connect would look as if the write had never been sent.
func TestWriteToDyingNodeHasUnknownOutcome(t *testing.T) {
	var writes atomic.Int32
	server := httptest.NewUnstartedServer(nil)
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Idempotency-Key") != "" && writes.Add(1) == 2 {
			server.Listener.Close()
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("X-Cartwheel-Receipt", "replicas=2")
		w.WriteHeader(http.StatusNoContent)
	})
	server.Start()
	defer server.Close()
	c := client.NewForSockets(t, client.Config{Endpoints: []string{server.URL}, Retries: -1})
	put := func() error {
		_, err := c.Put(t.Context(), registerKey, client.Value{Body: []byte("v")}, client.PutOptions{Conditions: client.Conditions{IfVersion: new(uint64(1))}})
		return err
	}
	if err := put(); err != nil {
		t.Fatal(err)
	}
	err := put()
	if unknown, ok := errors.AsType[*client.IndeterminateError](err); !ok || unknown.IdempotencyKey == "" {
		t.Errorf("got the error %v, want an unknown outcome with the idempotency key", err)
	}
}
