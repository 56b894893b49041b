package bulk

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/recordfile"
)

const (
	keepFailures = 10  // reasons that are named
	keepPlaces   = 4   // records that are named beside the first with one reason
	maxKeyBytes  = 200 // how much of a key is shown
)

// failures are records that could not be stored, together where the reason is the same: what is wrong
// with a whole file is said once. It keeps the reasons that came first in the file.
type failures []failure

type failure struct {
	reason string
	key    string             // of the first record; empty if it has none
	places []recordfile.Place // in order, the first ones
	count  int64
}

func (f *failures) add(at recordfile.Place, key, reason string) {
	if len(key) > maxKeyBytes {
		key = key[:maxKeyBytes] + "..."
	}
	i := slices.IndexFunc(*f, func(g failure) bool { return g.reason == reason })
	if i < 0 {
		*f = append(*f, failure{reason: reason, key: key})
		i = len(*f) - 1
	}
	g := &(*f)[i]
	g.count++
	n, _ := slices.BinarySearchFunc(g.places, at, func(p, q recordfile.Place) int {
		if p.Before(q) {
			return -1
		}
		return 1
	})
	if n == 0 {
		g.key = key
	}
	if g.places = slices.Insert(g.places, n, at); len(g.places) > keepPlaces+1 {
		g.places = g.places[:keepPlaces+1]
	}
	slices.SortFunc(*f, func(a, b failure) int {
		if a.places[0].Before(b.places[0]) {
			return -1
		}
		return 1
	})
	if len(*f) > keepFailures {
		*f = (*f)[:keepFailures]
	}
}

// named returns how many records the texts speak of.
func (f failures) named() (n int64) {
	for _, g := range f {
		n += g.count
	}
	return n
}

func (f failure) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v: ", f.places[0])
	if f.key != "" {
		fmt.Fprintf(&b, "key %q: ", f.key)
	}
	b.WriteString(f.reason)
	if f.count == 1 {
		return b.String()
	}
	var more []string
	for _, p := range f.places[1:] {
		more = append(more, p.String())
	}
	if rest := f.count - int64(len(f.places)); rest > 0 {
		more = append(more, fmt.Sprintf("%d more", rest))
	}
	fmt.Fprintf(&b, " (also %s)", strings.Join(more, ", "))
	return b.String()
}
