package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"time"

	"cartwheel/client"
)

// lateFirstAttempt checks that a first attempt that reaches its node after the call has returned changes nothing.
func lateFirstAttempt(s *scenario) {
	const patience = 5 * time.Second // On a very slow machine, even a put gets no speculative retry.
	deliver := s.overtake(increment("likes"), 0)
	deliver()
	s.expectCount("likes", 1)

	deliver = s.overtake(request{Op: "put", Key: "replaced", Value: "old"}, patience)
	key := s.key("default", "replaced")
	for range 70 { // A key remembers fewer ordinary writes than this.
		obj, err := s.admin.Get(s.Context(), key, client.GetOptions{})
		must(s.T, err)
		_, err = s.admin.Put(s.Context(), key, textValue("new"), client.PutOptions{Context: obj.Context})
		must(s.T, err)
	}
	deliver()
	s.expectValue("replaced", "new")

	deliver = s.overtake(request{Op: "put", Key: "deleted", Value: "old"}, patience)
	key = s.key("default", "deleted")
	_, err := s.admin.Delete(s.Context(), key, client.DeleteOptions{})
	must(s.T, err)
	deliver()
	if obj, err := s.admin.Get(s.Context(), key, client.GetOptions{Quorum: client.Quorum{R: "all"}}); !errors.Is(err, client.ErrNotFound) {
		s.Errorf("after its delete, the key has %+v (error: %v)", obj, err)
	}
}

// lateUnsafeWrite checks that a client waits for a late write whose first attempt could replace a later write.
func lateUnsafeWrite(s *scenario) {
	must(s.T, s.admin.SetProperties(s.Context(), client.Bucket{Name: s.bucket}, map[string]any{"allow_mult": false}))
	for _, write := range []request{increment("k"), {Op: "put", Type: "consistent", Key: "k", Value: "tea"}, {Op: "put", Key: "k", Value: "tea"}} {
		d, p := s.connectAndMeasure(write)
		p.inject(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			time.Sleep(200 * time.Millisecond) // This leaves time for the retry that must not happen.
			node.ServeHTTP(w, r)
		}, noFault)
		d.do(write)
		s.expectStrings([]string{p.attemptNumbers()}, "1")
	}
}

// connectAndMeasure returns a client that has measured the latency of writes like the given one.
func (s *scenario) connectAndMeasure(write request) (*driver, *proxy) {
	d, p := s.connectThroughProxy(s.urls...)
	for i := range 24 {
		write.Key = fmt.Sprint("measured", i)
		d.do(write)
	}
	return d, p
}

// overtake makes a write whose first attempt is held back. If the client still waits after patience, its connection breaks.
// The returned function delivers that attempt to its node.
func (s *scenario) overtake(write request, patience time.Duration) (deliver func()) {
	d, p := s.connectAndMeasure(write)
	held := make(chan func(), 1)
	p.inject(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if path.Base(r.URL.Path) != write.Key || r.Header.Get("X-Cartwheel-Attempt") != "1" {
			node.ServeHTTP(w, r)
			return
		}
		body, err := io.ReadAll(r.Body)
		late := r.Clone(context.Background())
		late.Body = io.NopCloser(bytes.NewReader(body))
		held <- func() {
			must(s.T, err)
			response := httptest.NewRecorder()
			node.ServeHTTP(response, late)
			if response.Code >= http.StatusBadRequest {
				s.Errorf("the late attempt of %+v returned %d: %s", write, response.Code, response.Body)
			}
		}
		select {
		case <-r.Context().Done():
		case <-time.After(patience):
		}
		panic(http.ErrAbortHandler)
	})
	d.do(write)
	return <-held
}
