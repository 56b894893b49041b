package objects_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
)

// Each error of the coordinator maps to a status, a text and a retry hint, for both reads and
// writes.
func TestCoordinatorErrors(t *testing.T) {
	receipt := quorum.Receipt{Replicas: 1, Primaries: 1, N: 3, Ring: 17}
	const shown = "replicas=1 primaries=1 fallbacks=0 durable=0 n=3 ring=17"
	refused := func(r quorum.Reason) error { return &quorum.RefusedError{Reason: r, Text: "because"} }
	const mayAppear = "The write may have been stored on fewer replicas than requested and may still become visible.\n"
	for _, test := range []struct {
		err     error
		status  int
		read    string
		write   string // "" if equal to read
		retry   bool
		receipt string
	}{
		{quorum.ErrTimeout, 503, "request timed out\n", "request timed out\nThe write may still become visible.\n", false, ""},
		{fmt.Errorf("get: %w", context.DeadlineExceeded), 503, "request timed out\n", "", false, ""},
		{context.Canceled, 499, "the client closed the connection\n", "", false, ""},
		{&quorum.UnsatisfiedError{Level: "PR", Got: 1, Want: 2, Receipt: receipt}, 503, "PR-value unsatisfied: 1/2\n", "", true, shown},
		{&quorum.UnsatisfiedError{Level: "node_confirms", Got: 0, Want: 2, Receipt: receipt}, 503, "node_confirms-value unsatisfied: 0/2\n", "", true, shown},
		{&quorum.UnsatisfiedError{Level: "PW", Got: 1, Want: 2, Written: true, Receipt: receipt}, 503, "PW-value unsatisfied: 1/2\n" + mayAppear, "", true, shown},
		{&quorum.UnsatisfiedError{Level: "PW", Got: 1, Want: 2, Receipt: receipt, Causes: []error{refused(quorum.StorageDown), errors.New("two\nlines"), refused(quorum.Busy)}}, 503, "PW-value unsatisfied: 1/2\nBecause: because\nBecause: two; lines\n", "", true, shown},
		{&quorum.LevelError{Level: "PW", Value: 4, N: 3}, 400, "Specified w/dw/pw/node_confirms values invalid for bucket n value of 3\n" +
			"The quorum pw=4 is larger than the bucket's number of replicas (n_val=3).\n", "Specified w/dw/pw/node_confirms values invalid for bucket n value of 3\n" +
			"The quorum pw=4 is larger than the bucket's number of replicas (n_val=3).\n" +
			"This quorum comes from a property of the bucket or its type, not from the request; correct that property.\n", false, ""},
		{quorum.ErrOverloaded, 503, "too many requests are in flight on this node; try again later\n", "", true, ""},
		{quorum.ErrNotReady, 503, "this node is not ready: it has not joined a cluster yet; wait until /readyz returns 200\n", "", true, ""},
		{quorum.ErrClosed, 503, "the node is shutting down\n", "", true, ""},
		{refused(quorum.TooLarge), 413, "the object would be too large: because\n", "", false, ""},
		{refused(quorum.TooManySiblings), 409, "the object has too many siblings; read it, merge the values, and write the result with the X-Riak-Vclock of that read\n", "", false, ""},
		{refused(quorum.RequestIDReused), 422, web.RequestIDReused, "", false, ""},
		{refused(quorum.Busy), 503, "busy: because\n", "", true, ""},
		{refused(quorum.StorageDown), 503, "unavailable: because\n", "", true, ""},
		{refused(quorum.Unreachable), 503, "unavailable: because\n", "", true, ""},
		{refused(quorum.WrongRing), 503, "unavailable: because\n", "", true, ""},
		{refused(quorum.Corrupt), 503, "unavailable: because\n", "", true, ""},
		{errors.New("surprise"), 500, "Error:\nsurprise\n", "", false, ""},
	} {
		c := NewCluster(t)
		c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, test.err }
		c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{}, test.err }
		c.OnDelete = func(quorum.DeleteRequest) (quorum.DeleteResult, error) { return quorum.DeleteResult{}, test.err }
		a := c.NewAPI(t)
		if test.write == "" {
			test.write = test.read
		}
		const path = "/buckets/b/keys/k"
		for method, body := range map[string]string{"GET": test.read, "PUT": test.write, "POST": test.write, "DELETE": test.write} {
			r := WantResponse(t, Do(a, method, path, "", "Content-Type", "text/plain"), test.status, body)
			if got := r.Header.Get("Retry-After") != ""; got != test.retry {
				t.Errorf("%v: Retry-After %v, want %v", test.err, got, test.retry)
			}
			if got := r.Header.Get("X-Cartwheel-Receipt"); got != test.receipt {
				t.Errorf("%v: receipt %q, want %q", test.err, got, test.receipt)
			}
			if got := r.Header.Get("Content-Type"); got != "text/plain" {
				t.Errorf("%v: Content-Type %q", test.err, got)
			}
		}
		// The precheck fails before the write.
		WantResponse(t, Do(a, "PUT", path, "", "Content-Type", "text/plain", "If-Match", "*"), test.status, test.read)
	}
}

// A write with a timeout of 0 is never sent, so its error does not say that it may become visible.
func TestZeroTimeoutWriteIsNotSent(t *testing.T) {
	c := NewCluster(t)
	WantResponse(t, Do(c.NewAPI(t), "PUT", "/buckets/b/keys/k?timeout=0", "x", "Content-Type", "text/plain"), 503, "request timed out\n")
}

// An error response includes the receipt that the coordinator returned with the error.
func TestErrorIncludesReceipt(t *testing.T) {
	c := NewCluster(t)
	c.OnGet = func(r quorum.GetRequest) (quorum.GetResult, error) {
		return quorum.GetResult{Receipt: c.Receipt(r.Options, 0)}, quorum.ErrTimeout
	}
	r := WantResponse(t, Do(c.NewAPI(t), "GET", "/buckets/b/keys/k", ""), 503, "request timed out\n")
	if got := r.Header.Get("X-Cartwheel-Receipt"); got != "replicas=2 primaries=2 fallbacks=0 durable=0 n=3 ring=17" {
		t.Errorf("receipt %q", got)
	}
}
