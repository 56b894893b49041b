package clients

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// lostResponse checks that a write is applied once, however many of its responses are lost.
func lostResponse(s *scenario) {
	d, p := s.connectThroughProxy(s.urls...)
	for _, write := range []request{{Op: "put", Key: awkwardKey, Value: "tea"}, increment("once"), claim("anna")} {
		p.inject(loseResponse, noFault)
		d.do(write)
		if got := p.attemptNumbers(); !strings.HasPrefix(got, "1 2") {
			s.Errorf("the attempts of %+v have the numbers %q, want 1 and 2", write, got)
		}
	}
	s.expectValue(awkwardKey, "tea")
	s.expectCount("once", 1)
	d.expectError("condition", claim("anna"))

	// The error has the id with which the caller can settle the write.
	for _, write := range []request{increment("repeated"), claim("bert")} {
		p.inject(loseResponse)
		write.RequestID = d.expectError("unknown", write).RequestID
		p.inject(noFault)
		d.do(write)
	}
	s.expectCount("repeated", 1)

	p.inject(loseResponse, truncateResponse, noFault)
	d.doBatch("counters", increment("a"), increment("b"), increment("c"), increment("d"))
	for _, key := range []string{"a", "b", "c", "d"} {
		s.expectCount(key, 1)
	}

	p.inject(truncateResponse)
	if r := d.try(request{Op: "keys", Type: "counters"}); r.Error == "" {
		s.Errorf("the truncated list %q was returned as complete", r.Keys)
	}
}

// killedNode kills a node that serves a feed, between its execution of a write and its response.
func killedNode(s *scenario) {
	s.cluster = startCluster(s.T) // A new cluster starts sooner than a killed node recovers.
	s.setFeed("1h")
	watcher, _ := s.connectThroughProxy(s.urls...)
	watcher.do(request{Op: "watch", Since: "all"})
	watcher.catchUp()

	d, p := s.connectThroughProxy(s.urls...)
	killed := make(chan error, 1)
	p.inject(func(_ http.ResponseWriter, r *http.Request, node http.Handler) {
		node.ServeHTTP(httptest.NewRecorder(), r)
		killed <- s.Chaos("kill", "n1")
		panic(http.ErrAbortHandler)
	}, noFault)
	d.do(increment("likes"))
	must(s.T, <-killed)
	d.do(increment("likes"))
	s.connect(s.urls[0]).expectError("unavailable", increment("likes"))
	s.expectCount("likes", 2)

	d.do(request{Op: "put", Key: awkwardKey, Value: "tea"})
	e2e.Eventually(s.T, e2e.ShortTimeout, "the feed continues at another node", func() error {
		if r := watcher.do(request{Op: "next"}); r.Key != awkwardKey {
			return fmt.Errorf("the latest event is %+v", r)
		}
		return nil
	})
}

// joiningNode checks that a node that is not yet a member is never taken for an empty cluster.
func joiningNode(s *scenario, joiner string) {
	s.put("cart", "tea")
	alone := s.connect(joiner)
	for _, req := range []request{{Op: "fetch", Key: "cart"}, {Op: "keys"}, increment("likes"), claim("anna")} {
		alone.expectError("unavailable", req)
	}

	d, _ := s.connectThroughProxy(joiner, s.urls[0])
	s.expectStrings(d.do(request{Op: "fetch", Key: "cart"}).Values, "tea")
	s.expectStrings(d.do(request{Op: "keys"}).Keys, "cart")

	// The joining node's refusal says nothing about the attempt before it.
	d, p := s.connectThroughProxy(s.urls[0], joiner)
	p.inject(loseResponse, noFault, loseRequest)
	d.expectError("unknown", increment("likes"))
	s.expectCount("likes", 1)
}

// partition runs while the first node is cut off from the other two.
func partition(s *scenario) {
	d, _ := s.connectThroughProxy(s.urls...)
	d.do(request{Op: "put", Key: "cart", Value: "tea"})
	d.do(claim("anna"))
	read := request{Op: "fetch", Key: "cart", Consistency: "quorum"}
	s.expectStrings(d.do(read).Values, "tea")

	d, _ = s.connectThroughProxy(s.urls...)
	d.doBatch("counters", increment("likes"))
	s.expectCount("likes", 1)

	minority, p := s.connectThroughProxy(s.urls[0])
	minority.expectError("unavailable", read)
	minority.expectError("unavailable", request{Op: "keys"})
	minority.expectError("unavailable", claim("bert"))
	minority.expectError("unknown", request{Op: "put", Key: "other", Value: "jam"})

	// The outcome "not-applied" describes only the latest attempt.
	p.inject(loseResponse, noFault)
	minority.expectError("unknown", claim("bert"))
}

// feedGone checks that a client reports a gap in the feed instead of skipping it.
func feedGone(s *scenario) {
	s.setFeed("1h")
	d := s.connect(s.urls...)
	d.do(request{Op: "watch", Since: "all"})
	_, cursor := d.catchUp()
	s.setFeed("0")
	s.put("missed", "tea")
	s.setFeed("1h")

	d.do(request{Op: "watch", Since: cursor})
	r := d.try(request{Op: "next"})
	for r.Cursor != "" && !r.CaughtUp {
		r = d.try(request{Op: "next"})
	}
	if r.Error != "gone" {
		s.Fatalf("the feed continues after a gap with %+v", r)
	}
	d.do(request{Op: "watch", Since: "all"})
	keys, _ := d.catchUp()
	s.expectStrings(slices.Compact(keys), "missed")
}

// stolenLock checks that a holder whose lock was deleted neither reports success nor releases the next holder's lock.
func stolenLock(s *scenario) {
	d := s.connect(s.urls...)
	lock := request{Op: "lock", Type: "consistent", Key: "job", TTLMillis: 3_600_000}
	d.do(lock)
	d.do(request{Op: "unlock"})
	token := d.do(lock).Token
	if !d.do(request{Op: "held"}).Held {
		s.Error("a new lease is not held")
	}
	_, err := s.admin.Delete(s.Context(), s.key("consistent", "job"), client.DeleteOptions{})
	must(s.T, err)
	rival := s.takeLock("job", token)
	d.expectError("lease_lost", request{Op: "unlock"})
	d.expectError("locked", lock)
	must(s.T, rival.Unlock(s.Context()))
}

// lostLease checks that a holder that cannot renew its lease gives up before another client acquires the lock.
func lostLease(s *scenario) {
	d, p := s.connectThroughProxy(s.urls...)
	var token uint64
	e2e.Eventually(s.T, e2e.ShortTimeout, "the lock is acquired", func() error { // A busy machine can be too slow for this lease.
		r := d.try(request{Op: "lock", Type: "consistent", Key: "job", TTLMillis: 1000})
		if r.Error != "" {
			return errors.New(r.Message)
		}
		token = r.Token
		return nil
	})
	p.inject(loseRequest)
	rival := s.takeLock("job", token)
	if d.do(request{Op: "held"}).Held {
		s.Error("two clients hold the lock")
	}
	p.inject(noFault)
	d.expectError("lease_lost", request{Op: "unlock"})
	must(s.T, rival.Unlock(s.Context()))
}
