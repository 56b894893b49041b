package index

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

func binaryTerm(text string) terms.Term {
	t, _ := terms.Parse(terms.Binary, text)
	return t
}

// wordMatcher selects the strings in an array from low to high.
func wordMatcher(low, high string, v visibility) *matcher {
	d := terms.Declaration{Field: "word_bin", Pointers: []string{""}}
	return &matcher{index: newDefinition(props.Scope{}, d), field: d.Field, low: binaryTerm(low), high: binaryTerm(high), visibility: v}
}

// objectOfWords returns an object with one sibling for each list. The last sibling is the latest.
func objectOfWords(t testing.TB, lists ...[]string) (o vclock.Object) {
	for i, words := range lists {
		value, err := json.Marshal(words)
		if err != nil {
			t.Fatal(err)
		}
		dot := vclock.Dot{Actor: vclock.Actor{Run: 1}, Counter: uint64(i + 1)}
		o.Siblings = append(o.Siblings, vclock.Sibling{Dot: dot, Time: vclock.Time(i + 1), Value: value})
	}
	return o
}

// Whatever its size and start, a window knows exactly the terms that it claims to cover.
func TestWindowAgreesWithAListOfAllTerms(t *testing.T) {
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	var universe []string
	for i := range 40 {
		universe = append(universe, fmt.Sprint(i), fmt.Sprint(i%4, strings.Repeat("\x00", 600), i))
	}
	pick := func(n int) (words []string) {
		for range n {
			words = append(words, universe[random.IntN(len(universe))])
		}
		return words
	}

	for range 200 {
		loser, winner := pick(random.IntN(40)), pick(random.IntN(40))
		m := wordMatcher("1", "35", visibility(random.IntN(3)))
		from, maxBytes := binaryTerm(pick(1)[0]).Encode(), 1<<random.IntN(16)
		r := checkedRecord{terms: m.window(objectOfWords(t, loser, winner), time.Now(), from, maxBytes)}

		if !r.terms.covers(from) {
			t.Fatalf("the window does not cover its first term %.20q", from)
		}
		hasLaterTerm := false
		for _, word := range universe {
			encoded := binaryTerm(word).Encode()
			wantFound := word >= "1" && word <= "35" && slices.Contains(slices.Concat(loser, winner), word)
			wantHidden := wantFound && m.visibility != allLive && !slices.Contains(winner, word)
			hasLaterTerm = hasLaterTerm || wantFound && encoded > from
			if !r.terms.covers(encoded) {
				continue
			}

			text, isHidden, isFound := m.find(&r, encoded)
			if isFound != wantFound || isHidden != wantHidden || isFound && text != word {
				t.Fatalf("%.20q: got %.20q, found %v, hidden %v; want found %v, hidden %v", word, text, isFound, isHidden, wantFound, wantHidden)
			}
		}
		if r.hasAfter(from) != hasLaterTerm {
			t.Fatalf("hasAfter(%.20q) is %v", from, !hasLaterTerm)
		}
	}
}

// parsedTermsPerHit goes through the hits of a range query as a member does, and returns how many
// terms it has parsed for each hit.
func parsedTermsPerHit(t *testing.T, records, termsEach, cacheBytes int) float64 {
	words := make([]string, termsEach)
	for i := range words {
		words[i] = fmt.Sprintf("w%05d", i)
	}
	o, m, now := objectOfWords(t, words), wordMatcher("a", "z", allLive), time.Now()
	cache, parses := checkedCache{maxBytes: cacheBytes}, 0

	for _, word := range words {
		encoded := binaryTerm(word).Encode()
		for i := range records {
			key := checkedKey{name: fmt.Sprint(i)}
			r, isCached := cache.get(key, encoded, now)
			if !isCached {
				parses++
				if r = m.check(o, now, encoded, r); r.hasAfter(encoded) {
					cache.put(key, r)
				}
			}

			if text, _, _ := m.find(&r, encoded); text != word {
				t.Fatalf("got the term %q, want %q", text, word)
			}
			if cache.bytes > cacheBytes+2*maxWindowBytes {
				t.Fatalf("the cache has %d bytes", cache.bytes)
			}
		}
	}

	if cache.bytes != 0 {
		t.Errorf("the cache still has %d bytes after the query", cache.bytes)
	}
	return float64(parses) / float64(records)
}

func TestHitParsesFewTermsHoweverManyItsRecordHas(t *testing.T) {
	const cacheBytes = 256 << 10
	for _, c := range []struct{ records, termsEach, maxParsed int }{
		{300, 10, 1},
		{100, 100, 2},
		{20, 1000, 4},
		{1, 50_000, 7},
		{100, 1000, 20}, // The hashes of all terms would fill the cache three times.
	} {
		if got := parsedTermsPerHit(t, c.records, c.termsEach, cacheBytes); got > float64(c.maxParsed) {
			t.Errorf("%d records with %d terms each: a hit parses %.1f terms, want at most %d", c.records, c.termsEach, got, c.maxParsed)
		}
	}
}

func BenchmarkWindowOf1000Terms(b *testing.B) {
	var words []string
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(1000) {
		words = append(words, fmt.Sprintf("w%05d", i))
	}
	o, m, now := objectOfWords(b, words), wordMatcher("a", "z", allLive), time.Now()

	for _, size := range []int{64, 512, 4096} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				m.window(o, now, "", size*hashBytes)
			}
		})
	}
}
