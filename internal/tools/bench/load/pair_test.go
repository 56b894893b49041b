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
