package httpapi

import (
	"testing"

	"cartwheel/quorum"
)

// A look for an earlier try must not cost a write: without an answer it goes on.
func TestLookThatFails(t *testing.T) {
	c := newCluster(t)
	a := c.server(t)
	c.get = func(quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{}, &quorum.UnsatisfiedError{Level: "R", Got: 0, Want: 2}
	}
	put(t, a, at, "x", "Idempotency-Key", "1")
	want(t, do(a, "PUT", at, "x", "Content-Type", "a/b", "Idempotency-Key", "2", "If-None-Match", "*"), 503, "-")
	want(t, do(a, "POST", "/buckets/b/keys", "x", "Content-Type", "a/b", "Idempotency-Key", "3"), 201, "-")
	if len(c.puts) != 2 {
		t.Errorf("%d writes", len(c.puts))
	}
}
