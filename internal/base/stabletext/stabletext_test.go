package stabletext

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"unicode"
)

func TestIsPrint(t *testing.T) {
	for r, want := range map[rune]bool{
		'a':          true,
		'\n':         false,
		'\U0001fae8': true,  // Unicode 15
		'\U0001fae9': false, // Unicode 16
	} {
		if got := IsPrint(r); got != want {
			t.Errorf("%U: got %v, want %v", r, got, want)
		}
	}
}

func TestFormatQuotesEveryCharacterLikeGo126(t *testing.T) {
	var all []rune
	for r := range unicode.MaxRune + 1 {
		all = append(all, r)
	}

	// This is the hash of what fmt.Sprintf returns in Go 1.26.
	const want = "0ff2ada8a24be967791dfbada74f1524a6deb8825d27c3160d8daf91227bd2bb"
	sum := sha256.Sum256(Format("%q %#v\n", string(all), "\xff\U0001fae9"))
	if got := fmt.Sprintf("%x", sum); got != want {
		t.Errorf("the hash is %s, want %s", got, want)
	}
}
