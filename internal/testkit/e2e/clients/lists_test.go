package clients

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"time"

	"cartwheel/client"
)

// listedKeys are in ascending order. Each has itself as its value, and as its term in the index tag_bin.
var listedKeys = []string{"a", "b " + awkwardKey, "b+1", "b+2", "b/3", "bé", "c"}

func (s *scenario) putListedKeys() {
	for _, key := range listedKeys {
		s.send(http.MethodPut, "default", "/keys/"+url.PathEscape(key), key, "Content-Type", "text/plain", "X-Cartwheel-Index-Tag_bin", key)
	}
}

// selection is a list or a query with its result.
type selection struct {
	request
	want []string
}

// selections returns each list and query twice: with names only, and with values.
func selections() (all []selection) {
	for _, c := range []selection{
		{request{}, listedKeys},
		{request{Prefix: "b"}, listedKeys[1:6]},
		{request{Prefix: "b+"}, listedKeys[2:4]},
		{request{Start: "b+2"}, listedKeys[3:]},
		{request{Prefix: "b", Start: "b+10"}, listedKeys[3:6]},
		{request{Prefix: "x"}, nil},
		{request{Index: "tag_bin", Value: "b/3"}, listedKeys[4:5]},
		{request{Index: "tag_bin", Value: "b ", End: "bé"}, listedKeys[1:6]},
	} {
		operations := []string{"keys", "entries"}
		if c.Index != "" {
			operations = []string{"query_keys", "query"}
		}
		for _, c.Op = range operations {
			all = append(all, c)
		}
	}
	return all
}

// expectListed checks the keys of a list or a query, and their values if the request has asked for them.
func (s *scenario) expectListed(req request, r reply, want []string) {
	s.Helper()
	if !slices.Equal(r.Keys, want) {
		s.Errorf("%v returns %q, want %q", req, r.Keys, want)
	}
	if req.Op != "entries" && req.Op != "query" {
		return
	}

	var values []string
	for _, entry := range r.Results {
		values = append(values, entry.Values...)
	}
	s.expectStrings(values, want...)
}

// lists checks prefixes, starts, limits and counts.
func lists(s *scenario) {
	s.putListedKeys()
	d := s.connect(s.urls...)
	for _, c := range selections() {
		c.Limit = 100 // Without a limit, Go lists the keys in any order.
		s.expectListed(c.request, d.do(c.request), c.want)
		c.Limit = 2
		s.expectListed(c.request, d.do(c.request), c.want[:min(2, len(c.want))])
	}

	d.do(request{Op: "delete", Key: "bé"})
	for prefix, want := range map[string]int64{"": 6, "b": 4, "b+": 2, "x": 0} {
		s.expect("the count of the prefix "+prefix, d.do(request{Op: "count", Prefix: prefix}).Count, &want)
	}
}

// pages checks that a continuation is safe in a URL, and that another client can read the next page.
func pages(s *scenario) {
	s.putListedKeys()
	d, p := s.connectThroughProxy(s.urls...)
	readers := []*driver{d, s.connectInGo(), s.connect(s.urls...)}
	for _, c := range selections() {
		c.Page, c.Limit = true, 2
		rest := c.want
		p.inject(noFault)

		for i := 0; ; i++ {
			page := readers[i%len(readers)].do(c.request)
			size := min(c.Limit, len(rest))
			s.expectListed(c.request, page, rest[:size])
			rest = rest[size:]
			if i == 0 {
				s.expect("the number of requests for a page", len(p.requests()), 1)
			}

			if page.Continuation == nil {
				break
			}
			c.Continuation = *page.Continuation
			if size == 0 || c.Continuation == "" || url.QueryEscape(c.Continuation) != c.Continuation {
				s.Fatalf("after %d results, the next request is %v", size, c.request)
			}
		}
		s.expectStrings(rest)
	}
}

// indexes declares, queries and drops indexes.
func indexes(s *scenario) {
	d := s.connect(s.urls...)
	d.do(request{Op: "put", Key: "ann", JSON: json.RawMessage(`{"name":"Ann","city":"Oslo"}`)})
	byName := request{Op: "query_keys", Index: "name_bin", Value: "Ann"}
	byBoth := request{Op: "query_keys", Index: "both_bin", Value: "Oslo|Ann"}
	s.expectWords(d.expectError("rejected", byName).Message, "name_bin")

	// A declaration returns when the index is ready, and leaves the other declarations alone.
	d.do(request{Op: "declare_index", Index: "name_bin", Pointers: []string{"/name"}})
	s.expectStrings(d.do(byName).Keys, "ann")
	d.do(request{Op: "declare_index", Index: "both_bin", Pointers: []string{"/city", "/name"}})
	d.do(request{Op: "declare_index", Index: "both_bin", Pointers: []string{"/city", "/name"}})
	s.expectStrings(d.do(byBoth).Keys, "ann")
	s.expectStrings(d.do(byName).Keys, "ann")

	d.do(request{Op: "drop_index", Index: "name_bin"})
	s.expectStrings(d.do(byBoth).Keys, "ann")
	for _, byName.Op = range []string{"query_keys", "query"} {
		for _, byName.Page = range []bool{false, true} {
			byName.AllowEmpty = false
			s.expectWords(d.expectError("rejected", byName).Message, "name_bin", "empty")
			byName.AllowEmpty = true
			s.expectStrings(d.do(byName).Keys)
		}
	}

	d.expectError("rejected", request{Op: "drop_index", Index: "nmae_bin"})
}

// properties checks that a change keeps the properties that it does not name, and that a misspelt name fails.
func properties(s *scenario) {
	d := s.connect(s.urls...)
	d.do(request{Op: "set_properties", Properties: map[string]any{"allow_mult": false}})
	d.do(request{Op: "set_properties", Properties: map[string]any{"ttl": "1h"}})
	refusal := d.expectError("rejected", request{Op: "set_properties", Properties: map[string]any{"allow_mutl": true}})
	s.expectWords(refusal.Message, "allow_mutl")

	stored, err := s.admin.Properties(s.Context(), client.Bucket{Name: s.bucket})
	must(s.T, err)
	s.expect("the stored properties", []any{stored["allow_mult"], stored["ttl"]}, []any{false, "1h"})

	read := d.do(request{Op: "properties"}).Properties
	s.expect("the client's properties", []any{read["allow_mult"], read["ttl"]}, []any{false, "1h"})
	s.expect("the property consistent", d.do(request{Op: "properties", Type: "consistent"}).Properties["consistent"], true)
}

// feedWithResolve checks that feeds and lists apply the bucket's option as a read does, and that events have the times that
// a mirror needs.
func feedWithResolve(s *scenario) {
	s.setFeed("1h")
	start := time.Now()
	s.addSibling("k", `["milk"]`, "Content-Type", "application/json", "X-Cartwheel-Expires", "+24h")
	s.addSibling("k", `["tea"]`, "Content-Type", "application/json", "X-Cartwheel-Expires", "+1h")

	d := s.connect(s.urls...)
	for _, c := range []struct {
		rule     string
		lifetime time.Duration
		want     []string
	}{
		{"", 0, []string{`["milk"]`, `["tea"]`}},
		{"lww", time.Hour, []string{`["tea"]`}},
		{"union", 24 * time.Hour, []string{`["milk","tea"]`}},
	} {
		d.do(request{Op: "watch", Since: "all", Resolve: c.rule})
		event := d.do(request{Op: "next"})
		for event.Key == "" {
			event = d.do(request{Op: "next"})
		}

		listed := d.do(request{Op: "entries", Resolve: c.rule}).Results[0]
		read := d.do(request{Op: "fetch", Key: "k", Resolve: c.rule})
		for _, entry := range []reply{event, listed, read} {
			s.expectStrings(slices.Sorted(slices.Values(entry.Values)), c.want...)
			if c.rule != "" {
				s.expectExpiry(entry.Expires, start, c.lifetime)
				s.expectExpiry(entry.RefreshAt, start, time.Hour)
			}
		}
	}
}
