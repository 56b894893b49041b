package httpapi

import (
	"testing"

	"cartwheel/quorum"
)

// If a precheck that only detects retries fails, the write still proceeds.
func TestFailedRetryCheckDoesNotFailWrite(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	c.get = func(quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{}, &quorum.UnsatisfiedError{Level: "R", Got: 0, Want: 2}
	}
	put(t, a, keyPath, "x", "Idempotency-Key", "1")
	wantResponse(t, do(a, "PUT", keyPath, "x", "Content-Type", "a/b", "Idempotency-Key", "2", "If-None-Match", "*"), 503, "-")
	wantResponse(t, do(a, "POST", "/buckets/b/keys", "x", "Content-Type", "a/b", "Idempotency-Key", "3"), 201, "-")
	if len(c.puts) != 2 {
		t.Errorf("%d writes", len(c.puts))
	}
}
