package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// forSingleAndBatch runs a check with two functions that make a write: as a call of its own, and as a batch of one.
// Each run gets a key of its own.
func forSingleAndBatch(d *driver, bucketType string, check func(key string, write func(request) reply)) {
	check("single "+awkwardKey, func(req request) reply {
		req.Type = bucketType
		return d.try(req)
	})
	check("batch "+awkwardKey, func(req request) reply { return d.try(batch(bucketType, req)) })
}

func (s *scenario) expectOutcome(r reply, wantError string) {
	s.Helper()
	if r.Error != wantError {
		s.Errorf("the call has the error %q, want %q: %v", r.Error, wantError, r)
	}
}

// secondPut checks that a put replaces the value, however often it is made.
func secondPut(s *scenario) {
	d := s.connect(s.urls...)
	for _, bucketType := range plainTypes {
		forSingleAndBatch(d, bucketType, func(key string, write func(request) reply) {
			for _, value := range []string{"old", "new"} {
				s.expectOutcome(write(request{Op: "put", Key: key, Value: value}), "")
				s.expectStored(bucketType, key, value)
			}
		})

		d.doBatch(bucketType, request{Op: "put", Key: "twice", Value: "old"}, request{Op: "put", Key: "twice", Value: "new"})
		s.expectStored(bucketType, "twice", "new")
	}

	for i := range 101 { // A key can have 100 siblings.
		d.do(request{Op: "put", Key: "busy", Value: fmt.Sprint(i)})
	}
	s.expectValue("busy", "100")
}

// explicitSibling checks that a put with the empty context adds a value, and that no read takes one sibling for the value.
func explicitSibling(s *scenario) {
	d := s.connect(s.urls...)
	forSingleAndBatch(d, "default", func(key string, write func(request) reply) {
		s.put(key, "milk")
		s.expectOutcome(write(request{Op: "put", Key: key, Value: "tea", Context: new("")}), "")
		s.expectStored("default", key, "milk", "tea")

		d.expectError("siblings", request{Op: "get", Key: key})
		s.expectStrings(slices.Sorted(slices.Values(d.do(request{Op: "fetch", Key: key}).Values)), "milk", "tea")
		s.expectStrings(d.do(request{Op: "get", Key: key, Resolve: "lww"}).Values, "tea")

		s.expectOutcome(write(request{Op: "put", Key: key, Value: "jam"}), "")
		s.expectStrings(d.do(request{Op: "get", Key: key}).Values, "jam")
	})
}

// contextOfMissingKey checks that a write which follows the read of a missing key never touches a newer value.
func contextOfMissingKey(s *scenario) {
	d := s.connect(s.urls...)
	for _, bucketType := range plainTypes {
		forSingleAndBatch(d, bucketType, func(key string, write func(request) reply) {
			alone := d.do(request{Op: "fetch", Type: bucketType, Key: key})
			inBatch := d.doBatch(bucketType, request{Op: "fetch", Key: key})[0]
			d.do(request{Op: "put", Type: bucketType, Key: key, Value: "newer"})

			want := []string{"newer"}
			for _, missing := range []reply{alone, inBatch} {
				if missing.Context == nil || *missing.Context == "" {
					s.Fatalf("a missing key in the type %s has no context: %v", bucketType, missing)
				}

				deleted := write(request{Op: "delete", Key: key, Context: missing.Context})
				s.expectStored(bucketType, key, want...)

				value := fmt.Sprint("stale ", len(want))
				put := write(request{Op: "put", Key: key, Value: value, Context: missing.Context})
				if bucketType == "consistent" {
					s.expectOutcome(deleted, "condition")
					s.expectOutcome(put, "condition")
				} else {
					s.expectOutcome(deleted, "")
					s.expectOutcome(put, "")
					want = append(want, value)
				}
				s.expectStored(bucketType, key, want...)
			}
		})
	}
}

// deleteResults checks what a delete returns, and that the empty context does not delete everything.
func deleteResults(s *scenario) {
	d := s.connect(s.urls...)
	for _, bucketType := range plainTypes {
		deletion := request{Op: "delete", Type: bucketType, Key: "k"}
		s.expect("the delete of a missing key has found a value", d.do(deletion).Found, false)
		d.do(request{Op: "put", Type: bucketType, Key: "k", Value: "tea"})
		s.expect("the delete has found a value", d.do(deletion).Found, true)
		s.expect("the second delete has found a value", d.do(deletion).Found, false)

		forSingleAndBatch(d, bucketType, func(key string, write func(request) reply) {
			s.expectOutcome(write(request{Op: "delete", Key: key}), "")
			s.expectOutcome(write(request{Op: "put", Key: key, Value: "tea"}), "")
			if s.language.name != "go" { // In Go, an empty context cannot be told from none.
				s.expectOutcome(write(request{Op: "delete", Key: key, Context: new("")}), "argument")
			}
			s.expectStored(bucketType, key, "tea")

			s.expectOutcome(write(request{Op: "delete", Key: key}), "")
			s.expectStored(bucketType, key)
		})
	}
}

// conditions checks that batches and single writes have the same conditions, and that the version 0 is a condition.
func conditions(s *scenario) {
	d := s.connect(s.urls...)
	absent := new(uint64(0))
	forSingleAndBatch(d, "consistent", func(key string, write func(request) reply) {
		version := func() *uint64 { return new(d.do(request{Op: "fetch", Type: "consistent", Key: key}).Version) }

		s.expectOutcome(write(request{Op: "put", Key: key, Value: "first", IfVersion: absent}), "")
		first := version()
		s.expectOutcome(write(request{Op: "put", Key: key, Value: "second", IfVersion: first}), "")

		for _, stale := range []request{
			{Op: "put", Key: key, Value: "stale", IfAbsent: true},
			{Op: "put", Key: key, Value: "stale", IfVersion: absent},
			{Op: "put", Key: key, Value: "stale", IfVersion: first},
			{Op: "delete", Key: key, IfVersion: absent},
			{Op: "delete", Key: key, IfVersion: first},
		} {
			s.expectOutcome(write(stale), "condition")
		}
		s.expectStored("consistent", key, "second")

		s.expectOutcome(write(request{Op: "delete", Key: key, IfVersion: version()}), "")
		s.expectOutcome(write(request{Op: "put", Key: key, Value: "third", IfAbsent: true}), "")
		s.expectStored("consistent", key, "third")
	})

	forSingleAndBatch(d, "default", func(key string, write func(request) reply) {
		for _, conditional := range []request{{Op: "put", Key: key, Value: "tea", IfAbsent: true}, {Op: "put", Key: key, Value: "tea", IfVersion: absent}} {
			refusal := write(conditional)
			s.expectOutcome(refusal, "rejected")
			s.expect("the status of a condition in an ordinary bucket", refusal.Status, http.StatusBadRequest)
		}
		s.expectStored("default", key)
	})

	mixed := batch("default", request{Op: "put", Key: "plain", Value: "tea"}, request{Op: "put", Key: "conditional", Value: "tea", IfAbsent: true})
	s.expectOutcome(d.try(mixed), "rejected")
	s.expectStored("default", "plain")
}

// metadata checks that every kind of write stores metadata and an expiry time, and that every kind of read returns them.
func metadata(s *scenario) {
	d := s.connect(s.urls...)
	meta := map[string]string{"owner": "ann", "trace-id": "a b, c=d", "city": "Zürich 東京"}
	for _, bucketType := range plainTypes {
		forSingleAndBatch(d, bucketType, func(key string, write func(request) reply) {
			start := time.Now()
			s.expectOutcome(write(request{Op: "put", Key: key, Value: "tea", Meta: meta, TTLMillis: hourMillis}), "")
			s.expect("the stored metadata", s.stored(bucketType, key).Meta, meta)

			for _, entry := range []reply{
				d.do(request{Op: "fetch", Type: bucketType, Key: key}),
				d.doBatch(bucketType, request{Op: "fetch", Key: key})[0],
				d.do(request{Op: "entries", Type: bucketType, Prefix: key}).Results[0],
			} {
				s.expect("the metadata of an entry", entry.Meta, meta)
				s.expectExpiry(entry.Expires, start, time.Hour)
			}

			s.expectOutcome(write(request{Op: "put", Key: key, Value: "jam"}), "")
			s.expect("the key after a put without attributes", s.stored(bucketType, key).Meta, map[string]string(nil))
			s.expect("the expiry time after that put", s.stored(bucketType, key).Expires.IsZero(), true)
		})
	}
}

// typedValues stores a record through each language's own type for it, and reads it with the Go client as well.
func typedValues(s *scenario) {
	const user = `{"name":"Änn","age":41}`
	d := s.connect(s.urls...)
	d.do(request{Op: "put_user", Key: "ann", JSON: json.RawMessage(user)})
	s.expectValue("ann", user)
	s.expect("the content type", s.stored("default", "ann").ContentType, "application/json")

	for _, reader := range []*driver{d, s.connectInGo()} {
		s.expectStrings(reader.do(request{Op: "get_user", Key: "ann"}).Values, "Änn is 41")
	}
}
