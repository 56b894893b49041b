package client_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"cartwheel/client"
)

func TestOnlyTheDefaultTimeoutGrowsForALargeValue(t *testing.T) {
	server := httptest.NewServer(asNode(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		http.Error(w, r.URL.Query().Get("timeout"), http.StatusBadRequest)
	}))
	defer server.Close()

	for _, test := range []struct {
		timeout time.Duration
		size    int
		want    string
	}{{0, 1 << 20, "15000"}, {0, 1<<20 + 1, "60000"}, {15 * time.Second, 1<<20 + 1, "15000"}} {
		c := newClient(t, client.Config{Endpoints: []string{server.URL}, Timeout: test.timeout})
		_, err := c.Put(t.Context(), client.Bucket{Name: "b"}.Key("k"), client.Value{Body: make([]byte, test.size)}, client.PutOptions{})
		if e, ok := errors.AsType[*client.StatusError](err); !ok || e.Message != test.want {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestBatchEndsAtItsReadLimit(t *testing.T) {
	c := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		for range 3 {
			fmt.Fprintln(w, `{"key":"k","status":200,"value":"four"}`)
		}
	})
	get := client.BatchOp{Kind: client.BatchGet, Key: "k"}
	opts := client.BatchOptions{ReadLimit: 4}

	results, err := c.BatchDo(t.Context(), client.Bucket{Name: "b"}, []client.BatchOp{get, get, get}, opts)
	if !errors.Is(err, client.ErrReadLimit) || results[1].Err != nil || !errors.Is(results[2].Err, client.ErrReadLimit) {
		t.Errorf("got %+v, %v", results, err)
	}

	_, err = c.BatchDo(t.Context(), client.Bucket{Name: "b"}, []client.BatchOp{get, {Kind: client.BatchDelete, Key: "k"}}, opts)
	if !errors.Is(err, client.ErrBadRequest) {
		t.Errorf("a batch with a write returned %v", err)
	}
}
