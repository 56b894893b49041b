package terms

import "testing"

func TestPatterns(t *testing.T) {
	for _, c := range []struct{ pattern, encoded, hit, miss string }{
		{`^..$`, `(*BYTES)^..$`, "é", "éé"},
		{`(*UTF8)^..$`, `^..$`, "éé", "é"},
		{`^\xc3\251\x{ff}$`, "", "é\xff", "Ã©ÿ"},
		{"\xfe", "", "\xfe", "\xff"},
		{`^[\x00-\xc3]+$`, "", "aé", "\xc4"},
		{`\\xff\Q\xfeé\E`, "", `\xff\xfeé`, "\xff\xfeé"},
		{`(?i)aş`, "", "AŞ", "a城"},
		{`^\p{Greek}$`, "", "λ", "é"},
		{`\x{57ce}`, "", "城", "é"},
	} {
		p, err := CompilePattern(c.pattern)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := DecodePattern(p.Encode())
		if err != nil || c.encoded != "" && p.Encode() != c.encoded {
			t.Fatalf("%q is encoded as %q: %v", c.pattern, p.Encode(), err)
		}
		for _, p := range []*Pattern{p, decoded} {
			if !p.MayMatch(c.hit) || p.MayMatch(c.miss) {
				t.Errorf("%q must match %q and not %q", c.pattern, c.hit, c.miss)
			}
		}
	}
}
