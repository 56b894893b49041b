package output

import (
	"testing"
)

func TestShellQuote(t *testing.T) {
	for word, want := range map[string]string{
		"": "''", "a-b_c.d/e:f,g=h@i%j+k": "a-b_c.d/e:f,g=h@i%j+k", "r=1 w=1": "'r=1 w=1'", "it's": `'it'\''s'`, "$x": "'$x'", "a$b": "'a$b'", "ü": "'ü'", "a\nb": "'a\nb'",
	} {
		if got := ShellQuote(word); got != want {
			t.Errorf("%q: %s, want %s", word, got, want)
		}
	}
}
