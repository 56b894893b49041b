package auth

import (
	"fmt"
	"strings"
	"testing"
)

func TestTokensFileLimits(t *testing.T) {
	sharing := func(tokens int, buckets string) string {
		var b strings.Builder
		for i := range tokens {
			fmt.Fprintf(&b, "- {name: t%d, role: read, sha256: %064x, buckets: %s}\n", i, i, map[bool]string{true: "&b " + buckets, false: "*b"}[i == 0])
		}
		return b.String()
	}
	many := "[" + strings.Repeat("a,", 1000) + "]"
	for _, c := range []struct{ text, want string }{
		{sharing(10, many), ""},
		{sharing(600, many), "more than 500000"},
		{sharing(50, "["+strings.Repeat("a", 100_000)+"]"), "aliases expanded, the file is larger than 4 MiB"},
		{"[" + strings.Repeat("a,", 1_000_000), "more than 500000"},
		{"%TAG !a! b\n---\n[]", "%TAG directive"},
		{"&a [*a]", "has no name"},
	} {
		if _, err := parseTokensFile([]byte(c.text)); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.40q: %v, want %q", c.text, err, c.want)
		}
	}
}
