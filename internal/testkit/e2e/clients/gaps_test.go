package clients

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// expectFailureOrGaps checks every kind of list of a bucket that has listedKeys, while each could miss writes.
func (s *scenario) expectFailureOrGaps(d *driver, isRightGap func(partition int) bool) {
	lists := []selection{
		{request{Op: "keys"}, listedKeys},
		{request{Op: "keys", Limit: 2}, listedKeys[:2]},
		{request{Op: "entries"}, listedKeys},
		{request{Op: "buckets", Prefix: s.bucket}, []string{s.bucket}},
		{request{Op: "query_keys", Index: "$key", Value: "a", End: "z"}, listedKeys},
		{request{Op: "count"}, nil},
	}

	for _, c := range lists {
		for _, c.Page = range []bool{false, true} {
			c.Partial = false
			failure := d.expectError("unavailable", c.request)
			s.expectStrings(failure.Keys)
			s.expectWords(strings.ToLower(failure.Message), "write quorum", "(in ", "partial")

			c.Partial = true
			r := d.expectError("partial", c.request)
			slices.Sort(r.Keys)
			s.expectListed(c.request, r, c.want)
			if len(r.Gaps) == 0 || !isRightGap(r.Gaps[0]) || !slices.IsSorted(r.Gaps) {
				s.Errorf("%v has the gaps %v", c.request, r.Gaps)
			}
			if c.Op == "count" {
				s.expect("the partial count", r.Count, new(int64(len(listedKeys))))
			}
		}
	}
}

// listsThatMayMissWrites runs while the first node is cut off from the other two.
func listsThatMayMissWrites(s *scenario) {
	s.cluster = &cluster{urls: s.urls[1:2]}
	s.putListedKeys()
	d := s.connect(s.urls...)

	// With the default quorums, one member cannot have writes of its own.
	complete := request{Op: "entries", Partial: true}
	s.expectListed(complete, d.do(complete), listedKeys)

	d.do(request{Op: "set_properties", Properties: map[string]any{"w": 1, "dw": 1}})
	s.expectFailureOrGaps(d, func(partition int) bool { return partition >= 0 })
}

// asPreviousRelease makes a node treat the parameter partial as 0.14.0 does, and adds the warning of that release if it is not empty.
func asPreviousRelease(warning string) fault {
	return func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		lacksParameter := r.URL.Query().Has("partial") && !strings.Contains(r.URL.Path, "/index/")
		switch {
		case lacksParameter && strings.HasPrefix(r.URL.Path, "/v1/"):
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"status":400,"code":"bad_parameter","error":"\"partial\" is not a parameter of a list of keys."}`)
			return
		case lacksParameter:
			w.Header().Set("X-Cartwheel-Warning", `"partial" has no effect on a list of keys. `+warning)
		case warning != "":
			w.Header().Set("X-Cartwheel-Warning", warning)
		}
		node.ServeHTTP(w, r)
	}
}

// listsOfPreviousRelease checks that the warning of the PreviousRelease, 0.14.0, never passes for a complete result.
func listsOfPreviousRelease(s *scenario) {
	s.putListedKeys()
	d, p := s.connectThroughProxy(s.urls...)

	p.inject(asPreviousRelease(""))
	complete := request{Op: "entries", Partial: true}
	s.expectListed(complete, d.do(complete), listedKeys)

	p.inject(asPreviousRelease("The members that could not be read are enough for a write quorum, so this request can miss writes and deletes " +
		`that only they have; repeat it when "cartwheel status" shows a healthy cluster.`))
	s.expectFailureOrGaps(d, func(partition int) bool { return partition == -1 })
}
