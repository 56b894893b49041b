package clients

import "time"

// defaultCounter checks that a call without a bucket type reaches the type counters, as the Go client's does.
func defaultCounter(s *scenario) {
	d, other := s.connect(s.urls...), s.connectInGo()
	s.expect("a new counter", d.do(request{Op: "counter", Key: "likes"}).Count, new(int64(0)))
	s.expect("the first total", d.do(request{Op: "increment", Key: "likes"}).Count, new(int64(1)))
	s.expect("the total in Go", other.do(request{Op: "increment", Key: "likes"}).Count, new(int64(2)))
	s.expect("the counter", d.do(request{Op: "counter", Key: "likes"}).Count, new(int64(2)))

	s.expectCount("likes", 2)
	s.expectStored("default", "likes")
}

// riakCounter checks that Riak's counter needs the type default, and never seems to be zero.
func riakCounter(s *scenario) {
	d := s.connect(s.urls...)
	for _, writer := range []*driver{s.connectInGo(), d} {
		writer.do(request{Op: "increment", Type: "default", Key: "likes"})
	}
	s.expect("Riak's counter", d.do(request{Op: "counter", Type: "default", Key: "likes"}).Count, new(int64(2)))
	s.expect("the counter of the type counters", d.do(request{Op: "counter", Type: "counters", Key: "likes"}).Count, new(int64(0)))

	ambiguous := []string{"counter"}
	if s.language.name == "go" { // Go programs of 0.14.0 have written Riak's counters without a type.
		ambiguous = append(ambiguous, "increment")
	}
	for _, op := range ambiguous {
		r := d.try(request{Op: op, Key: "likes"})
		if r.Error == "" {
			s.Errorf("the call %s without a type hides Riak's counter: %v", op, r)
		}
		s.expectWords(r.Message, "riak", "default")
	}
	s.expectStored("counters", "likes")

	// A plain value with the same name is no counter.
	s.put("views", "12")
	s.expect("a counter beside a plain value", d.do(request{Op: "counter", Key: "views"}).Count, new(int64(0)))
	d.do(request{Op: "increment", Key: "views"})
	s.expectCount("views", 1)
}

// unknownTotal checks that an increment reports no total instead of 0 if the counter was deleted before the retry.
func unknownTotal(s *scenario) {
	d, p := s.connectThroughProxy(s.urls...)
	write := increment("likes")
	p.inject(loseResponse)
	write.RequestID = d.expectError("unknown", write).RequestID

	p.inject(noFault)
	s.send("DELETE", "counters", "/keys/likes", "")
	s.expect("the total of a deleted counter", d.do(write).Count, (*int64)(nil))
	s.expectStored("counters", "likes")
}

// expiryOfDataTypes checks that each operation can set, keep and clear the expiry time.
func expiryOfDataTypes(s *scenario) {
	d := s.connect(s.urls...)
	check := func(bucketType, key string, apply func(ttlMillis int)) {
		start := time.Now()
		apply(hourMillis)
		expires := s.stored(bucketType, key).Expires
		s.expectExpiry(expires, start, time.Hour)

		apply(0)
		s.expect("the kept expiry time of "+key, s.stored(bucketType, key).Expires, expires)

		apply(never)
		s.expect("the expiry time of "+key+" is cleared", s.stored(bucketType, key).Expires.IsZero(), true)
	}

	for op, bucketType := range map[string]string{"increment": "counters", "add": "sets", "set_register": "maps"} {
		check(bucketType, op, func(ttl int) { d.do(request{Op: op, Type: bucketType, Key: op, Value: "tea", TTLMillis: ttl}) })
	}
	check("counters", "batch", func(ttl int) { d.doBatch("counters", request{Op: "increment", Key: "batch", TTLMillis: ttl}) })
	check("sets", "remove", func(ttl int) {
		s.send("POST", "sets", "/datatypes/remove", `{"add_all":["milk","tea"]}`, "Content-Type", "application/json")
		d.do(request{Op: "remove", Type: "sets", Key: "remove", Value: "tea", TTLMillis: ttl})
		s.expectStored("sets", "remove", "[milk]")
	})
}
