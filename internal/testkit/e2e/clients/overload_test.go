package clients

import (
	"net/http"
	"net/http/httptest"
)

func writeOverloaded(w http.ResponseWriter) {
	w.Header().Set("X-Cartwheel-Error-Code", "overloaded")
	w.Header().Set("Retry-After", "1")
	http.Error(w, "this node is overloaded", http.StatusServiceUnavailable)
}

// refuse rejects a request before it has any effect, and says so.
func refuse(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
	w.Header().Set("X-Cartwheel-Refused", "true")
	writeOverloaded(w)
}

// refuseResponse acts like a node that has stored a write, but lacks the memory for its response.
func refuseResponse(w http.ResponseWriter, r *http.Request, node http.Handler) {
	node.ServeHTTP(httptest.NewRecorder(), r)
	writeOverloaded(w)
}

// overload checks the results of refused calls. Each client's own tests check the pauses.
func overload(s *scenario) {
	s.setFeed("1h")
	d, p := s.connectThroughProxy(s.urls[0], s.urls[1], s.urls[2], s.urls[0])
	p.inject(refuse)
	d.expectError("unavailable", increment("likes"))
	if got := p.attemptNumbers(); got != "1 1 1 1" {
		s.Errorf("the refused attempts have the numbers %q, want four first attempts", got)
	}

	// A refusal says nothing about the attempt before it.
	d, p = s.connectThroughProxy(s.urls[0], s.urls[1], s.urls[2], s.urls[0])
	p.inject(refuseResponse, refuse)
	write := increment("likes")
	write.RequestID = d.expectError("unknown", write).RequestID
	p.inject(noFault)
	d.do(write)
	s.expectCount("likes", 1)

	// Behind a load balancer, the only endpoint gets the retry.
	d, p = s.connectThroughProxy(s.urls[0])
	p.inject(refuse, noFault)
	d.doBatch("counters", increment("likes"))
	s.expectCount("likes", 2)

	d, p = s.connectThroughProxy(s.urls...)
	for _, req := range []request{claim("anna"), {Op: "keys"}} {
		p.inject(refuse, noFault)
		d.do(req)
	}
	p.inject(refuse, noFault)
	d.do(request{Op: "watch", Since: "all"})
	d.catchUp()
}
