package terms

import (
	"errors"
	"math/rand/v2"
	"regexp/syntax"
	"strings"
	"testing"
)

func TestWideRangesAreRefusedBeforeTheyAreFolded(t *testing.T) {
	wide := strings.Repeat("B-\U0001e942", 3)

	for name, c := range map[string]struct {
		pattern string
		want    error
	}{
		"literal ranges":         {"(?i)[" + wide + "]", errTooWide},
		"escaped ranges":         {"(?i)" + strings.Repeat(`[\x42-\x{1e942}]`, 3), errTooWide},
		"other escapes":          {"(?i)" + strings.Repeat(`[\]-\x{1e942}]`, 3), errTooWide},
		"among other flags":      {"(?smi:[" + wide + "])", errTooWide},
		"after quoted text":      {`\Q[\\E(?i)[` + wide + "]", errTooWide},
		"open group":             {"(?i)([" + wide + "]", errTooWide},
		"open class":             {"(?i)[" + wide, errTooWide},
		"after a leading ]":      {"(?i)[]" + wide + "]", errTooWide},
		"after a negated ]":      {"(?i)[^]" + wide + "]", errTooWide},
		"after an escaped ]":     {`(?i)[a\]` + wide + "]", errTooWide},
		"after a named class":    {"(?i)[[:alpha:]" + wide + "]", errTooWide},
		"hyphens in text":        {"(?i)" + strings.Repeat("user-张三|", 20) + "admin", nil},
		"hyphens after a class":  {"(?i)[a-z]" + wide, nil},
		"without folding":        {"[" + wide + "]", nil},
		"folding turned off":     {"(?-i)[" + wide + "]", nil},
		"two wide ranges":        {`(?i)[\x{80}-\x{10FFFF}]+ [^\x{100}-\x{10FFFF}]`, nil},
		"several scripts":        {"(?i)" + strings.Repeat("[a-zа-я一-龥가-힣]", 8), nil},
		"characters of no case":  {"(?i)" + strings.Repeat("[😀-🙏]", 50), nil},
		"narrow ranges of bytes": {"(?i)" + strings.Repeat(`[\x80-\xff]`, 50), nil},
	} {
		for _, compile := range []func(string) (*Pattern, error){CompilePattern, DecodePattern} {
			if _, err := compile(c.pattern); !errors.Is(err, c.want) {
				t.Errorf("%s: the error is %v, want %v", name, err, c.want)
			}
		}
	}

	// This pattern matches bytes. Only the parse that makes its error readable would see the ranges.
	if _, err := CompilePattern("(?i)[" + wide + "](\xff"); !errors.Is(err, errTooWide) {
		t.Errorf("an invalid pattern of bytes has the error %v", err)
	}
}

func TestMatchReadsOnlyTheStartOfALongTerm(t *testing.T) {
	const padding = `(?:-{1000}){0,1}` // It matches nothing in these terms, but lowers the limit to 10,000 bytes or less.
	long := strings.Repeat("a", 10_000)

	for _, c := range []struct {
		pattern, term     string
		isMatch, isCostly bool
	}{
		{"b", long[:9000] + "b", true, false},
		{"b", long[:9000], false, false},
		{"b", "b" + long, true, false},
		{"^b", long + "b", false, false},
		{"^..a", "é" + long, true, false},
		{`^\xc3\xa9a`, "é" + long, true, false},
		{"^éa", "é" + long, true, false},
		{"b", long + "b", false, true},
		{"a$", long + "b", false, true}, // The end of the start is not the end of the term.
	} {
		p, err := CompilePattern(c.pattern + padding)
		if err != nil {
			t.Fatal(err)
		}

		isMatch, err := p.Match(c.term)
		_, isCostly := errors.AsType[CostlyMatchError](err)
		if isMatch != c.isMatch || isCostly != c.isCostly || p.MayMatch(c.term) != (isMatch || isCostly) {
			t.Errorf("%s on %.10q with %d bytes: got %v, %v", c.pattern, c.term, len(c.term), isMatch, err)
		}
	}
}

// The parser refuses a reversed range, and so shows where it takes a hyphen for a range.
func TestEveryRangeOfTheParserIsCounted(t *testing.T) {
	const ascending, reversed = `\x{2000}-\x{3000}`, `\x{3000}-\x{2000}`
	pieces := []string{"[", "[", "]", "]", "^", ":", "-", "a", `\`, `\Q`, `\E`, `\d`, `\pL`, "[:alpha:]", "(", ")"}
	random := rand.New(rand.NewPCG(1, 2))

	ranges := 0
	for range 20_000 {
		var start string
		for range random.IntN(8) {
			start += pieces[random.IntN(len(pieces))]
		}

		_, err := syntax.Parse(start+reversed, syntax.Perl)
		if refusal, ok := errors.AsType[*syntax.Error](err); !ok || refusal.Code != syntax.ErrInvalidCharRange || refusal.Expr != reversed {
			continue
		}

		ranges++
		if n := countCharactersInRanges(start + ascending); n <= 0x1000 {
			t.Fatalf("%s has only %d characters in ranges", start+ascending, n)
		}
	}
	if ranges < 1000 {
		t.Errorf("only %d expressions had a range", ranges)
	}
}
