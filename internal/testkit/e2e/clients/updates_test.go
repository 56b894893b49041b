package clients

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"cartwheel/client"
)

// appendText returns an update that appends a text to the value, and that needs no more options in either of plainTypes.
func appendText(bucketType, key, text string) request {
	return request{Op: "update", Type: bucketType, Key: key, Value: text, Merge: bucketType == "default"}
}

// updateNeedsMerge checks that an update which could lose a change fails at its first call, and names both remedies.
func updateNeedsMerge(s *scenario) {
	d := s.connect(s.urls...)
	s.put("k", "tea")
	for _, key := range []string{"k", "missing"} {
		for _, unsafe := range []request{{}, {Resolve: "lww"}, {Resolve: "siblings"}, {W: "all"}, {Consistency: "quorum"}} {
			unsafe.Op, unsafe.Key, unsafe.Value = "update", key, "x"
			r := d.try(unsafe)
			if r.Error == "" || r.Changes != 0 {
				s.Errorf("the update %v must fail before it calls its function: %v", unsafe, r)
			}
			s.expectWords(r.Message, "merge", "consistent")
		}
	}
	s.expectValue("k", "tea")
	s.expectStored("default", "missing")

	// A merge function does no harm in a consistent bucket type.
	d.do(request{Op: "update", Type: "consistent", Key: "k", Value: "a"})
	d.do(request{Op: "update", Type: "consistent", Key: "k", Value: "b", Merge: true})
	s.expectStored("consistent", "k", "ab")

	// The node's rule union replaces a merge function.
	for _, list := range []string{`["a"]`, `["b"]`} {
		s.addSibling("list", list, "Content-Type", "application/json")
	}
	d.do(request{Op: "update", Key: "list", Value: "c", Resolve: "union"})
	s.expectValue("list", `["a","b","c"]`)
}

// updateInLossyBucket checks that a merge function does not make an update safe in a bucket that keeps no siblings.
func updateInLossyBucket(s *scenario) {
	d := s.connect(s.urls...)
	s.put("k", "tea")
	must(s.T, s.admin.SetProperties(s.Context(), client.Bucket{Name: s.bucket}, map[string]any{"allow_mult": false}))

	for _, key := range []string{"k", "missing"} {
		for _, unsafe := range []request{{Merge: true}, {Resolve: "union"}} {
			unsafe.Op, unsafe.Key, unsafe.Value = "update", key, "x"
			r := d.expectError("rejected", unsafe)
			s.expect("the calls of the update's function", r.Changes, 0)
			s.expectWords(r.Message, "consistent")
		}
	}
	s.expectValue("k", "tea")
}

// race makes an update, between whose read and write another client makes the same update. It returns the slower reply.
func (s *scenario) race(update request) reply {
	s.Helper()
	slower, p := s.connectThroughProxy(s.urls[0])
	faster := s.connect(s.urls[0])
	p.inject(beforeFirstWrite(func() { s.expectOutcome(faster.try(update), "") }))
	return slower.try(update)
}

// racingAtomicUpdates checks that the slower of two updates starts again, although both have computed the same value.
func racingAtomicUpdates(s *scenario) {
	for key, merge := range map[string]bool{"plain": false, "with-merge": true} {
		for _, want := range []string{"xx", "xxxx"} { // The key is missing at first.
			r := s.race(request{Op: "update", Type: "consistent", Key: key, Value: "x", Merge: merge})
			s.expectOutcome(r, "")
			s.expect("the calls of the slower update's function", r.Changes, 2)
			s.expectStrings(r.Values, want)
			s.expectStored("consistent", key, want)
		}
	}
}

// racingMergedUpdates checks that the merge function gets the results of two updates, although they are identical.
func racingMergedUpdates(s *scenario) {
	s.put("old", "10")
	d := s.connect(s.urls...)
	for key, result := range map[string]string{"old": "10x", "missing": "x"} {
		s.expectOutcome(s.race(appendText("default", key, "x")), "")
		s.expectStored("default", key, result, result)

		d.do(appendText("default", key, "!"))
		s.expectValue(key, result+"+"+result+"!")
	}
}

// updateSeesHiddenSiblings checks that no rule of the bucket keeps a value from the merge function.
func updateSeesHiddenSiblings(s *scenario) {
	d := s.connect(s.urls...)
	must(s.T, s.admin.SetProperties(s.Context(), client.Bucket{Name: s.bucket}, map[string]any{"resolve": "lww"}))
	for _, option := range []string{"", "lww"} {
		key := "k" + option
		s.addSibling(key, "milk")
		s.addSibling(key, "tea")
		d.do(request{Op: "update", Key: key, Value: "!", Merge: true, Resolve: option})
		s.expectValue(key, "milk+tea!")
	}
}

// updateKeepsAttributes checks that an update changes nothing but the value.
func updateKeepsAttributes(s *scenario) {
	d := s.connect(s.urls...)
	for _, bucketType := range plainTypes {
		s.send(http.MethodPut, bucketType, "/keys/k?ttl=1h", "tea", "Content-Type", "text/csv; charset=utf-8",
			"X-Cartwheel-Meta-Owner", "Zoë, Ann", "X-Cartwheel-Index-Tag_bin", "hot, wét", "X-Cartwheel-Index-Size_int", "7")
		want := s.stored(bucketType, "k").storedValue
		if len(want.Meta) != 1 || len(want.Indexes) != 2 || want.Expires.IsZero() {
			s.Fatalf("the key lacks some attributes: %+v", want)
		}

		d.do(appendText(bucketType, "k", ",jam"))
		want.Value = "tea,jam"
		s.expect("the key after an update", s.stored(bucketType, "k").storedValue, want)
	}
}

// updateChangesExpiry checks that an update can renew and clear the expiry time.
func updateChangesExpiry(s *scenario) {
	d := s.connect(s.urls...)
	for _, bucketType := range plainTypes {
		s.send(http.MethodPut, bucketType, "/keys/k?ttl=1h", "tea", "Content-Type", "text/plain")
		update := appendText(bucketType, "k", "!")

		start := time.Now()
		update.TTLMillis = 24 * hourMillis
		d.do(update)
		s.expectExpiry(s.stored(bucketType, "k").Expires, start, 24*time.Hour)

		for _, update.TTLMillis = range []int{never, 0} {
			d.do(update)
			s.expect("the expiry time is cleared", s.stored(bucketType, "k").Expires.IsZero(), true)
		}
		s.expectStored(bucketType, "k", "tea!!!")
	}
}

// updateOfExpiringValue checks that a value does not return if it expires between the read and the write of an update.
// An atomic update starts again, and any other update expires with the value that it has read.
func updateOfExpiringValue(s *scenario) {
	d, p := s.connectThroughProxy(s.urls...)
	d.do(request{Op: "get", Key: "k"}) // The client's process has started.

	for _, bucketType := range plainTypes {
		expires := time.Now().Add(500 * time.Millisecond)
		s.send(http.MethodPut, bucketType, "/keys/k", "tea", "Content-Type", "text/plain", "X-Cartwheel-Expires", "+500ms")
		if stored := s.stored(bucketType, "k"); !stored.Expires.IsZero() {
			expires = stored.Expires
		}

		p.inject(beforeFirstWrite(func() { time.Sleep(time.Until(expires) + 10*time.Millisecond) }))
		d.do(appendText(bucketType, "k", "!"))

		stored := s.stored(bucketType, "k")
		hasKeptExpiry := bucketType == "default" && stored.Status == http.StatusNotFound
		if !hasKeptExpiry {
			s.expect("the value after its expiry", stored.Value, "!")
			s.expect("the new value has no expiry time", stored.Expires.IsZero(), true)
		}
	}
}

// updateOfSiblings checks that an update takes the latest expiry time of all siblings, and the other attributes of the newest.
func updateOfSiblings(s *scenario) {
	const soon, late = "2100-01-01T00:00:00Z", "2101-01-01T00:00:00Z"
	cases := []struct{ older, newer, want string }{{late, soon, late}, {soon, late, late}, {"", soon, ""}, {soon, "", ""}}
	addSiblings := func(owner string, expiryOf func(int) string) {
		for i := range cases {
			headers := []string{"X-Cartwheel-Meta-Owner", owner}
			if expiryOf(i) != "" {
				headers = append(headers, "X-Cartwheel-Expires", expiryOf(i))
			}
			s.addSibling(fmt.Sprint(i), owner, headers...)
		}
	}

	addSiblings("older", func(i int) string { return cases[i].older })
	time.Sleep(time.Second) // A client sees the time of a write in whole seconds.
	addSiblings("newer", func(i int) string { return cases[i].newer })

	d := s.connect(s.urls...)
	for i, c := range cases {
		d.do(appendText("default", fmt.Sprint(i), "!"))

		want := storedValue{Value: "newer+older!", ContentType: "text/plain", Meta: map[string]string{"owner": "newer"}}
		if c.want != "" {
			must(s.T, want.Expires.UnmarshalText([]byte(c.want)))
		}
		s.expect(fmt.Sprintf("the merged siblings %+v", c), s.stored("default", fmt.Sprint(i)).storedValue, want)
	}
}

// updateMatchesContentType checks that the attributes that an update keeps never misdescribe the new bytes.
func updateMatchesContentType(s *scenario) {
	d := s.connect(s.urls...)
	replace := func(key, value string) storedKey {
		d.do(request{Op: "update", Type: "consistent", Key: key, JSON: json.RawMessage(value)})
		return s.stored("consistent", key)
	}

	s.send(http.MethodPut, "consistent", "/keys/vendor", `{"n":1}`, "Content-Type", "application/vnd.shop+json")
	s.expect("JSON after JSON", replace("vendor", `{"n":2}`).storedValue, storedValue{Value: `{"n":2}`, ContentType: "application/vnd.shop+json"})

	if s.language.name == "go" { // A Go program gets the bytes and their type, and encodes values itself.
		return
	}

	s.send(http.MethodPut, "consistent", "/keys/text", "tea", "Content-Type", "text/plain")
	s.expect("JSON after text", replace("text", `{"n":2}`).storedValue, storedValue{Value: `{"n":2}`, ContentType: "application/json"})

	// Whichever type these updates choose, each client must read what it has written.
	s.send(http.MethodPut, "consistent", "/keys/json", `"caf"`, "Content-Type", "application/json")
	s.send(http.MethodPut, "consistent", "/keys/latin", "d\xe9caf", "Content-Type", "text/plain; charset=iso-8859-1")
	for key, want := range map[string]string{"json": "café", "latin": "décafé"} {
		d.do(appendText("consistent", key, "é"))
		s.expectStrings(d.do(request{Op: "get", Type: "consistent", Key: key}).Values, want)
	}
	if stored := s.stored("consistent", "latin"); stored.Base64 == nil && strings.Contains(stored.ContentType, "8859") {
		s.Errorf("UTF-8 is stored as %s", stored.ContentType)
	}

	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	_, err := writer.Write([]byte(`{"n":1}`))
	must(s.T, err)
	must(s.T, writer.Close())
	s.send(http.MethodPut, "consistent", "/keys/gzip", compressed.String(), "Content-Type", "application/json", "Content-Encoding", "gzip")
	s.expect("JSON after compressed JSON", replace("gzip", `{"n":2}`).storedValue, storedValue{Value: `{"n":2}`, ContentType: "application/json"})
}
