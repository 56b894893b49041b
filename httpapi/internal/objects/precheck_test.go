package objects_test

import (
	"testing"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
)

// If a precheck that only detects retries fails, the write still proceeds.
func TestFailedRetryCheckDoesNotFailWrite(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{}, &quorum.UnsatisfiedError{Level: "R", Got: 0, Want: 2}
	}
	Put(t, a, KeyPath, "x", "Idempotency-Key", "1")
	WantResponse(t, Do(a, "PUT", KeyPath, "x", "Content-Type", "a/b", "Idempotency-Key", "2", "If-None-Match", "*"), 503, "-")
	WantResponse(t, Do(a, "POST", "/buckets/b/keys", "x", "Content-Type", "a/b", "Idempotency-Key", "3"), 201, "-")
	if len(c.Puts) != 2 {
		t.Errorf("%d writes", len(c.Puts))
	}
}
