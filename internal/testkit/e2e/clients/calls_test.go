package clients

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// requestsPerCall checks that no call makes a needless request, or downloads a value that it does not return.
func requestsPerCall(s *scenario) {
	const valueBytes, overheadBytes = 40_000, 8000
	var large strings.Builder
	for large.Len() < valueBytes {
		large.WriteString(rand.Text()) // Compression cannot hide such a value.
	}
	value := large.String()

	d, p := s.connectThroughProxy(s.urls[0])
	for _, bucketType := range plainTypes {
		for i := range 12 {
			s.send(http.MethodPut, bucketType, fmt.Sprint("/keys/", i), value, "Content-Type", "text/plain", "X-Cartwheel-Index-Tag_bin", "t")
		}

		for _, c := range []struct {
			request
			requests, values int
		}{
			{request{Op: "get", Key: "0"}, 1, 1},
			{request{Op: "keys"}, 1, 0},
			{request{Op: "count"}, 1, 0},
			{request{Op: "entries", Limit: 2}, 1, 2},
			{request{Op: "query_keys", Index: "tag_bin", Value: "t"}, 1, 0},
			{request{Op: "query", Index: "tag_bin", Value: "t", Limit: 2}, 1, 2},
			{appendText(bucketType, "0", "!"), 2, 1},
			{request{Op: "put", Key: "1", Value: value}, 1, 0},
			{request{Op: "put", Key: "new", Value: value}, 1, 0},
			{request{Op: "delete", Key: "2"}, 1, 0},
			{request{Op: "delete", Key: "missing"}, 1, 0},
			{batch("", request{Op: "put", Key: "3", Value: value}, request{Op: "put", Key: "4", Value: "v"}, request{Op: "delete", Key: "5"}), 1, 0},
		} {
			c.Type = bucketType
			p.inject(noFault)
			d.do(c.request)

			requests := p.requests()
			avoidsV1 := slices.ContainsFunc(requests, func(line string) bool { return !strings.Contains(line, " /v1/") })
			isGoList := s.language.name == "go" && slices.Contains([]string{"keys", "count", "entries", "query_keys", "query"}, c.Op)
			if len(requests) != c.requests || avoidsV1 != isGoList { // Go lists and queries on Riak's paths.
				s.Errorf("%s sends %q, want %d requests to /v1", c.Op, requests, c.requests)
			}
			if got, limit := p.downloaded.Load(), int64(c.values*len(value)+overheadBytes); got > limit {
				s.Errorf("%s in the type %s downloads %d bytes, want at most %d", c.Op, bucketType, got, limit)
			}
		}
	}

	d.do(request{Op: "increment", Key: "likes"})
	for _, op := range []string{"increment", "counter"} {
		p.inject(noFault)
		d.do(request{Op: op, Key: "likes"})
		s.expect("the number of requests of "+op, len(p.requests()), 1)
	}
}

// deadline checks that a deadline ends every kind of call, although each attempt may take a minute.
func deadline(s *scenario) {
	const limit, patience = 100 * time.Millisecond, 30 * time.Second
	writes := []request{
		{Op: "put", Key: "k", Value: "tea"},
		{Op: "delete", Key: "k"},
		batch("", request{Op: "put", Key: "k", Value: "tea"}),
		increment("k"),
		{Op: "add", Type: "sets", Key: "k", Value: "tea"},
	}
	others := []request{
		{Op: "get", Key: "k"},
		appendText("default", "k", "tea"),
		{Op: "counter", Key: "k"},
		{Op: "keys"},
		{Op: "entries", Page: true},
		{Op: "query", Index: "tag_bin", Value: "t"},
		{Op: "count"},
		{Op: "properties"},
		{Op: "set_properties", Properties: map[string]any{"ttl": "1h"}},
		{Op: "declare_index", Index: "name_bin", Pointers: []string{"/name"}},
		{Op: "drop_index", Index: "name_bin"},
		{Op: "lock", Type: "consistent", Key: "k", TTLMillis: hourMillis},
	}

	// A client gives up a frozen node by itself after some seconds, but not a node that still responds to its probes.
	hang := func(w http.ResponseWriter, r *http.Request, _ http.Handler) { new(e2e.Blackhole).ServeHTTP(w, r) }
	hanging, p := s.connectThroughProxy(s.urls[0], s.urls[0], s.urls[0])
	frozen, endpoints := s.connectForOutage(3)
	for _, endpoint := range endpoints {
		endpoint.losePower()
	}

	call := func(d *driver, req request) reply {
		req.DeadlineMillis = int(limit.Milliseconds())
		start := time.Now()
		r := d.try(req)
		if elapsed := time.Since(start); r.Error == "" || r.Error == "argument" || r.Error == "other" || elapsed > patience {
			s.Errorf("%v returns after %v with %v", req, elapsed, r)
		}
		return r
	}

	for _, req := range slices.Concat(writes, others) {
		call(frozen, req)
	}
	for i, req := range slices.Concat(writes, others) {
		// On a slow machine, a request can reach the proxy after its call has ended, so each call has its own bucket.
		hanging.bucket = fmt.Sprintf("call-%d-", i)
		p.inject(hang)
		r := call(hanging, req)
		if i >= len(writes) {
			continue
		}

		sent := slices.DeleteFunc(p.requests(), func(line string) bool { return !strings.Contains(line, hanging.bucket) })
		if len(sent) > 1 {
			s.Errorf("%v continues after its deadline: %q", req, sent)
		}
		if len(sent) > 0 && (r.Error != "unknown" || r.RequestID == "") {
			s.Errorf("%v was sent, but has no unknown outcome with a request id: %v", req, r)
		}
	}
}

// tokenOverPlainHTTP checks that a client sends a token without TLS only to a loopback address, or by explicit choice.
func tokenOverPlainHTTP(s *scenario) {
	var tokens atomic.Int64
	node := forwardTo(func() string { return strings.TrimPrefix(s.urls[0], "http://") })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer secret" {
			tokens.Add(1)
		}
		r.Header.Del("Authorization")
		node.ServeHTTP(w, r)
	}))
	defer server.Close()

	// The unspecified address reaches the same server, but is not a loopback address.
	remote := strings.Replace(server.URL, "127.0.0.1", "0.0.0.0", 1)
	d := s.connect(s.urls...)
	s.expectWords(d.expectError("argument", request{Op: "connect", Endpoint: remote, Token: "secret"}).Message, "token", "https")
	s.expect("the tokens that a refused client has sent", tokens.Load(), int64(0))

	for _, allowed := range []request{
		{Endpoint: remote},
		{Endpoint: server.URL, Token: "secret"},
		{Endpoint: strings.Replace(server.URL, "127.0.0.1", "localhost", 1), Token: "secret"},
		{Endpoint: remote, Token: "secret", AllowInsecure: true},
	} {
		allowed.Op = "connect"
		d.do(allowed)
		tokens.Store(0)
		d.do(request{Op: "put", Key: "k", Value: "tea"})
		s.expect("the client has sent a token to "+allowed.Endpoint, tokens.Load() > 0, allowed.Token != "")
	}
}

// repeatAfterLaterWrite makes each kind of write without a context fail with an unknown outcome. Another client then replaces
// the key's value, and the first client repeats its call with the error's fields. The other client's value must survive.
func (s *scenario) repeatAfterLaterWrite(bucketType string, lose fault, check func(key string, write request, failure reply)) {
	d, p := s.connectThroughProxy(s.urls[0])
	other := s.connectInGo()
	for _, op := range []string{"put", "delete"} {
		forSingleAndBatch(d, bucketType, func(key string, send func(request) reply) {
			key = fmt.Sprint(key, op, rand.Text())
			other.do(request{Op: "put", Type: bucketType, Key: key, Value: "earlier"})

			write := request{Op: op, Key: key, Value: "mine"}
			p.inject(lose)
			failure := send(write)
			if failure.Error != "unknown" || failure.RequestID == "" {
				s.Fatalf("the outcome of %v is not unknown: %v", write, failure)
			}

			p.inject(noFault)
			other.do(request{Op: "put", Type: bucketType, Key: key, Value: "later"})
			write.RequestID, write.Context = failure.RequestID, failure.Context
			s.expectOutcome(send(write), "")
			check(key, write, failure)
		})
	}
}

// repeatOfAppliedWrite checks that a repeat changes nothing if an attempt was applied, whether or not reads have worked.
func repeatOfAppliedWrite(s *scenario) {
	for _, bucketType := range plainTypes {
		for _, lose := range []fault{onWrites(loseResponse), loseResponse} {
			s.repeatAfterLaterWrite(bucketType, lose, func(key string, _ request, _ reply) { s.expectStored(bucketType, key, "later") })
		}
	}
}

// repeatWithContext checks that the error's context protects later writes if the node does not know the request id.
func repeatWithContext(s *scenario) {
	if s.language.name == "go" {
		s.repeatAfterLaterWrite("default", loseRequest, func(key string, write request, _ reply) {
			// Go's error has no context. No attempt was applied, so the repeat is the write itself.
			s.expect("the key has a value", s.stored("default", key).Value == "mine", write.Op == "put")
		})
		return
	}

	s.repeatAfterLaterWrite("default", onWrites(loseRequest), func(key string, write request, failure reply) {
		if failure.Context == nil || *failure.Context == "" {
			s.Errorf("the error of %v has no context, although reads have worked", write)
		}
		if write.Op == "put" {
			s.expectStored("default", key, "later", "mine")
		} else {
			s.expectStored("default", key, "later")
		}
	})

	s.repeatAfterLaterWrite("default", loseRequest, func(key string, write request, failure reply) {
		if write.Op == "put" {
			s.expect("the context of a put whose read has failed", failure.Context, new(""))
			s.expectStored("default", key, "later", "mine")
		}
	})

	// One request reads the contexts of a whole batch.
	d, p := s.connectThroughProxy(s.urls[0])
	var puts []request
	for i := range 5 {
		s.put(fmt.Sprint(i), "earlier")
		puts = append(puts, request{Op: "put", Key: fmt.Sprint(i), Value: "mine"})
	}
	var writes atomic.Int64
	p.inject(onWrites(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		writes.Add(1)
		loseRequest(w, r, node)
	}))
	d.expectError("unknown", batch("", puts...))
	s.expect("the number of reads after a batch", int64(len(p.requests()))-writes.Load(), int64(1))
}
