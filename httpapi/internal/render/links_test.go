package render

import (
	"slices"
	"testing"

	"cartwheel/vclock"
)

// FuzzLinks checks that stored links are unchanged when a client sends them back together with the
// link to the bucket.
func FuzzLinks(f *testing.F) {
	f.Add(`</buckets/b>; rel="up", </buckets/b/keys/k>; riaktag="t"`)
	f.Add(`</riak/b/k>;riaktag="a,b";x="y" , , </riak/b/>`)
	f.Add(`<>;;,`)
	f.Fuzz(func(t *testing.T, list string) {
		pairs, refused := AddLinks(nil, list)
		if refused != nil || len(pairs) == 0 {
			return
		}
		again, refused := AddLinks(nil, bucketLink("b")+", "+pairs[0].Value)
		if refused != nil || !slices.Equal(again, pairs) {
			t.Fatalf("%q: kept %q, then %q", list, pairs, again)
		}
	})
}

// FuzzLinkForms checks that converting links between the path forms round-trips, and yields valid
// stored links.
func FuzzLinkForms(f *testing.F) {
	f.Add(`</buckets/b/keys/k>; riaktag="t", </riak/b/k>; riaktag="</riak/"`)
	f.Add(`</buckets/b/keys/keys>; riaktag="a"`)
	f.Fuzz(func(t *testing.T, list string) {
		pairs, refused := AddLinks(nil, list)
		if refused != nil || len(pairs) == 0 {
			return
		}
		stored := pairs[0].Value
		for _, old := range []bool{false, true} {
			converted := convertLinks(stored, old)
			if back := convertLinks(convertLinks(converted, !old), old); back != converted {
				t.Fatalf("%q became %q", converted, back)
			}
			again, refused := AddLinks(nil, LinkHeader("b", &vclock.Sibling{Meta: pairs}, old))
			if refused != nil || len(again) != 1 || again[0].Value != converted {
				t.Fatalf("%q is shown as %q", stored, again)
			}
		}
	})
}
