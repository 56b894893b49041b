package typo

import "testing"

func TestClosest(t *testing.T) {
	known := []string{"n_val", "allow_mult", "ttl", "cart", "card"}
	for name, want := range map[string]string{
		"allowMult": "allow_mult", "alow-mult": "allow_mult", "n_vla": "n_val", "TTL": "ttl",
		"cart": "cart", "care": "card", "tll": "", "alow_mul": "", "": "",
	} {
		if got := Closest(name, known); got != want {
			t.Errorf("Closest(%q) = %q, want %q", name, got, want)
		}
	}
}

func checkDistance(t *testing.T, a, b string, distance int) {
	t.Helper()
	for limit := range 4 {
		if want := distance <= limit; WithinEdits(a, b, limit) != want || WithinEdits(b, a, limit) != want {
			t.Fatalf("%q and %q are %d edits apart, but the result for the limit %d is wrong", a, b, distance, limit)
		}
	}
}

func TestWithinEdits(t *testing.T) {
	for _, c := range []struct {
		a, b     string
		distance int
	}{
		{"", "", 0}, {"", "ab", 2}, {"ab", "ab", 0}, {"ab", "ba", 1}, {"abc", "acb", 1},
		{"abc", "ab", 1}, {"abc", "xbc", 1}, {"kitten", "sitting", 3}, {"ca", "abc", 3},
	} {
		checkDistance(t, c.a, c.b, c.distance)
	}
}

func TestWithinEditsMatchesTheTextbookAlgorithm(t *testing.T) {
	words := []string{""}
	for i := 0; len(words[i]) < 5; i++ {
		words = append(words, words[i]+"a", words[i]+"b", words[i]+"c")
	}
	for i, a := range words {
		for _, b := range words[i:] {
			checkDistance(t, a, b, editDistance(a, b))
		}
	}
}

// editDistance computes the optimal string alignment distance of two words of up to five letters.
func editDistance(a, b string) int {
	var d [6][6]int
	for i := range len(a) + 1 {
		for j := range len(b) + 1 {
			if i == 0 || j == 0 {
				d[i][j] = i + j
				continue
			}
			replaced := d[i-1][j-1]
			if a[i-1] != b[j-1] {
				replaced++
			}
			d[i][j] = min(d[i-1][j]+1, d[i][j-1]+1, replaced)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d[i][j] = min(d[i][j], d[i-2][j-2]+1)
			}
		}
	}
	return d[len(a)][len(b)]
}
