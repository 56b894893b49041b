package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"cartwheel/internal/base/typo"
)

// Nearest returns the flag that a name differs from by a slip of the fingers, "" if there is none. Its answer
// ends a node, so it stays away from names that somebody may mean as they are.
func Nearest(known *pflag.FlagSet, name string) string {
	if strings.HasSuffix(name, "-port") { // Kubernetes sets CARTWHEEL_HTTP_PORT, which is not a misspelling of http-cert
		return ""
	}
	var names []string
	known.VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden {
			names = append(names, flag.Name)
		}
	})
	return nearest(names, name)
}

// nearest returns the last of the known names that a name differs from by a slip, "" if there is none. Names of up to
// three letters are left out: with one letter changed they may be another word.
func nearest(known []string, name string) (found string) {
	for _, k := range known {
		slips := 1
		if len(k) > 6 {
			slips = 2
		}
		longer := strings.HasPrefix(name, k) && len(name) <= len(k)+2 // expected, peers
		if len(k) > 3 && (longer || typo.WithinEdits(name, k, slips)) {
			found = k
		}
	}
	return found
}

// meant says which setting a name may stand for. It only explains a refusal, so a common word is enough.
func meant(known *pflag.FlagSet, name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r == '-' || r == '_' || r == '.' })
	likely := Nearest(known, strings.Join(words, "-"))
	known.VisitAll(func(flag *pflag.Flag) {
		parts := strings.Split(flag.Name, "-")
		if likely == "" && !flag.Hidden && (within(parts, words) || within(words, parts)) {
			likely = flag.Name
		}
	})
	if likely == "" {
		return `run "cartwheel config example" to see all settings`
	}
	return fmt.Sprintf("did you mean %s?", likely)
}

// within reports whether all of the words are among the others.
func within(words, others []string) bool {
	return len(words) > 0 && !slices.ContainsFunc(words, func(w string) bool { return !slices.Contains(others, w) })
}
