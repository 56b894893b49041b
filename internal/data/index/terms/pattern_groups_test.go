package terms

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

func TestRemovingCapturesChangesNoMatch(t *testing.T) {
	pieces := strings.Fields(`( ) () (a) (?: (?i) (?P<n> (?<n> [ [ [^ ] ] - +- [:alpha:] \ \Q \E \d \p{Zl} \x41 \x{41} \101 a | * ?`)
	terms := strings.Split(",a,A,aa,(,),(),(a),?,:,],[,-,<,1,a],?]", ",")
	rng := rand.New(rand.NewPCG(longtest.Seed(t), 0))

	expressions := []string{`[+-[:alpha:](a)]`, `[\d-[:alpha:](]`, `[+-\x41-[:alpha:](]`, `[\p{Zl}-[:alpha:](]`, `[]-a-[:alpha:](]`}
	for range 10_000 {
		var text strings.Builder
		for range 1 + rng.IntN(9) {
			text.WriteString(pieces[rng.IntN(len(pieces))])
		}
		expressions = append(expressions, text.String())
	}

	groups := 0
	for _, expression := range expressions {
		original, err := regexp.Compile(expression)
		if err != nil {
			continue
		}
		groups += original.NumSubexp()

		changed := regexp.MustCompile(withoutCaptures(expression))
		if changed.NumSubexp() > 0 {
			t.Fatalf("%s has become %s, which still captures", original, changed)
		}
		for _, term := range terms {
			if original.MatchString(term) != changed.MatchString(term) {
				t.Fatalf("%s has become %s, which differs for %q", original, changed, term)
			}
		}
	}

	if groups < 100 {
		t.Errorf("the valid expressions have only %d groups", groups)
	}
}
