package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"cartwheel/internal/base/typo"
)

// SuggestFlag returns the visible flag of which name is probably a misspelling, or "" if there is
// none. A match in the environment prevents a node from starting, so the function avoids names that
// may be intentional.
func SuggestFlag(known *pflag.FlagSet, name string) string {
	if strings.HasSuffix(name, "-port") { // Kubernetes sets CARTWHEEL_HTTP_PORT, which is not a misspelling of http-cert
		return ""
	}
	var names []string
	known.VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden {
			names = append(names, flag.Name)
		}
	})
	return closestName(names, name)
}

// foreignFlags maps names that people know from other databases to the flags that do the same here.
// The first flag that a command has applies.
var foreignFlags = map[string][]string{
	"seed":  {"join"},
	"seeds": {"join"},
	"host":  {"http", "endpoint"},
}

// EquivalentFlag returns the known flag that does what name does in other databases, or "".
func EquivalentFlag(known *pflag.FlagSet, name string) string {
	for _, flag := range foreignFlags[name] {
		if known.Lookup(flag) != nil {
			return flag
		}
	}
	return ""
}

// closestName returns the last of the known names that differs from name only by a typo, or "" if
// there is none. It skips known names of up to three letters, because one changed letter may make
// them another word.
func closestName(known []string, name string) (found string) {
	for _, k := range known {
		maxEdits := 1
		if len(k) > 6 {
			maxEdits = 2
		}
		longer := strings.HasPrefix(name, k) && len(name) <= len(k)+2 // such as "expected" or "peers"
		if len(k) > 3 && (longer || typo.WithinEdits(name, k, maxEdits)) {
			found = k
		}
	}
	return found
}

// suggestSetting returns advice for an unknown setting in the file. The setting is rejected in any
// case, so this function matches more loosely than SuggestFlag and also accepts shared words.
func suggestSetting(known *pflag.FlagSet, name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r == '-' || r == '_' || r == '.' })
	likely := cmp.Or(SuggestFlag(known, strings.Join(words, "-")), EquivalentFlag(known, name))
	known.VisitAll(func(flag *pflag.Flag) {
		parts := strings.Split(flag.Name, "-")
		if likely == "" && !flag.Hidden && (isSubset(parts, words) || isSubset(words, parts)) {
			likely = flag.Name
		}
	})
	if likely == "" {
		return `run "cartwheel config example" to see all settings`
	}
	return fmt.Sprintf("did you mean %s?", likely)
}

// isSubset reports whether words is not empty and all its elements are in others.
func isSubset(words, others []string) bool {
	return len(words) > 0 && !slices.ContainsFunc(words, func(w string) bool { return !slices.Contains(others, w) })
}
