package load

import "testing"

// A probe never reads through the node that it wrote through, and all ordered pairs are used equally often.
func TestNodePairCoversAllOrderedPairs(t *testing.T) {
	for n := 2; n <= 7; n++ {
		seen := map[[2]int]int{}
		for i := range 3 * n * (n - 1) {
			w, r := NodePair(i, n)
			if w == r {
				t.Errorf("%d targets: client %d reads where it writes", n, i)
			}
			seen[[2]int{w, r}]++
		}
		for p, times := range seen {
			if times != 3 || len(seen) != n*(n-1) {
				t.Errorf("%d targets: %v %d times, %d pairs", n, p, times, len(seen))
			}
		}
	}
}

func TestProbePairAlternatesBetweenZones(t *testing.T) {
	for _, zones := range []string{"ababab", "aaabbb", "abcabcabc", "aabbb"} {
		a := Access{Zones: map[string]string{}}
		for i, zone := range zones {
			a.Targets = append(a.Targets, string(rune('0'+i)))
			a.Zones[a.Targets[i]] = string(zone)
		}
		for i := range 200 {
			if w, r, same := a.ProbePair(i); w == r || same != (zones[w] == zones[r]) || same != (i%2 == 0) {
				t.Fatalf("%s: probe %d writes at %d and reads at %d; same zone: %t", zones, i, w, r, same)
			}
		}
	}
}
