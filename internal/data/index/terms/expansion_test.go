package terms

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

func allocatedBy(work func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// A pattern is either refused or cheap, both at the coordinator and at an owner.
func TestPatternsExpandWithinTheLimit(t *testing.T) {
	const maxBytes = 4 << 20
	term := strings.Repeat("a", 100)

	for name, c := range map[string]struct {
		pattern string
		want    error
	}{
		"words":            {`^[\pL\pN ]{1,1000}$`, nil},
		"host name":        {`^([a-z0-9-]{1,63}\.){1,15}(com|org)$`, nil},
		"anchored class":   {`^\pL{990}$`, nil},
		"at the limit":     {`(?:abcdefghij){1000}`, nil},
		"above the limit":  {`(?:abcdefghij){1000}k`, errTooLarge},
		"repeated dots":    {"(?:" + strings.Repeat(".", 1000) + "){1000}", errTooLarge},
		"open count":       {"(?:" + strings.Repeat("a", 100) + "){1000,}", errTooLarge},
		"nested counts":    {"(?:(?:" + strings.Repeat("a", 100) + "){30}){30}", errTooLarge},
		"groups and count": {strings.Repeat("()", 490) + "(?:a?b?c?){1000}z", nil},
		"named groups":     {strings.Repeat("(?<a>)", 160) + "(?:a?b?c?){1000}z", nil},
		"list of names":    {strings.Repeat("(anna)|(bert)|", 70) + "(carl)", nil},
		"ten fields":       {strings.Repeat(`([^|]{0,255})\|`, 10), nil},
		"group at limit":   {`(abcdefghij){1000}`, nil},
		"group too large":  {`(abcdefghij){1000}k`, errTooLarge},
		"many classes":     {strings.Repeat(`\pL`, 150), errTooLarge},
	} {
		for _, compile := range []func(string) (*Pattern, error){CompilePattern, DecodePattern} {
			allocated := allocatedBy(func() {
				pattern, err := compile(c.pattern)
				if !errors.Is(err, c.want) {
					t.Errorf("%s: the error is %v, want %v", name, err, c.want)
				}
				pattern.MayMatch(term)
			})
			if allocated > maxBytes && !longtest.HasRaceDetector() {
				t.Errorf("%s: the pattern has allocated %d bytes", name, allocated)
			}
		}
	}
}

// The parser does not limit the product of the counts around a {0}, which must not overflow the estimate.
func TestZeroCountsDoNotHideALargePattern(t *testing.T) {
	const large = `(?:abcdefghijk){1000}`

	empty := "a"
	for range 12 {
		empty = "(?:(?:" + empty + "){0}){1000}"
		if _, err := CompilePattern(empty + large); !errors.Is(err, errTooLarge) {
			t.Errorf("%s: the error is %v", empty+large, err)
		}
	}
}

// These expressions would be valid after the empty group that compileBounded adds.
func TestLeadingRepetitionIsInvalid(t *testing.T) {
	for _, pattern := range []string{"*a", "{2}", "?"} {
		if _, err := CompilePattern(pattern); err == nil {
			t.Errorf("%q was accepted", pattern)
		}
	}
}

func TestExponentsAreNotWrittenOutUntilShown(t *testing.T) {
	const count = 1000
	value := []byte(`{"n":[` + strings.Repeat("1e999,", count-1) + `-1e-999]}`)
	extractor := NewExtractor([]Declaration{{Field: "n_num", Pointers: []string{"/n"}}})

	found := make([]Term, 0, count)
	allocated := allocatedBy(func() {
		extractor.Extract(value, func(_ int, term Term) { found = append(found, term) })
	})

	if len(found) != count || allocated > 200*count {
		t.Fatalf("%d terms have allocated %d bytes", len(found), allocated)
	}
	if got := found[0].String(); got != "1"+strings.Repeat("0", 999) {
		t.Errorf("the term is shown as %s", got)
	}
}
