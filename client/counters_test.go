package client_test

import (
	"errors"
	"slices"
	"testing"

	"cartwheel/client"
)

const (
	riakCounterPath = "/v1/buckets/b/counters/k"
	counterPath     = "/v1/types/counters/buckets/b/datatypes/k"
)

var (
	untypedCounter = client.Key{Bucket: "b", Key: "k"}
	missingKey     = respondWith(404, "not found", "X-Cartwheel-Error-Code", "not_found")
)

func wantPaths(t *testing.T, sent []sentUpdate, want ...string) {
	t.Helper()
	var got []string
	for _, request := range sent {
		got = append(got, request.path)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the requests went to %q, want %q", got, want)
	}
}

func TestOnlyTheFirstIncrementLooksForRiaksCounter(t *testing.T) {
	c, sent := serveUpdates(t, missingKey, respondWith(204, ""), respondWith(204, ""))
	for range 2 {
		if _, err := c.Increment(t.Context(), untypedCounter, 1, client.ApplyOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	wantPaths(t, sent(), riakCounterPath, counterPath, counterPath)
}

func TestRiaksCounterNeverSeemsToBeZero(t *testing.T) {
	stored := respondWith(200, "7")
	c, sent := serveUpdates(t, stored, stored, missingKey, stored)
	for range 2 {
		if _, err := c.Increment(t.Context(), untypedCounter, 1, client.ApplyOptions{}); !errors.Is(err, client.ErrWrongType) {
			t.Errorf("the increment has returned %v", err)
		}
	}

	_, err := c.GetTyped(t.Context(), untypedCounter, client.TypedGetOptions{})
	if !errors.Is(err, client.ErrWrongType) || errors.Is(err, client.ErrNotFound) {
		t.Errorf("the read has returned %v", err)
	}
	wantPaths(t, sent(), riakCounterPath, riakCounterPath, counterPath, riakCounterPath)
}
