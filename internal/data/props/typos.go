package props

import (
	"fmt"
	"maps"
	"slices"

	"cartwheel/internal/base/typo"
)

// maxTypoWarnings limits the warnings in one response.
const maxTypoWarnings = 5

// TypoWarnings returns a warning for each name that looks like a misspelled property, up to
// maxTypoWarnings. Such a property has no effect, but is stored like any unknown property, because
// clients send back what they have read.
func TypoWarnings(names []string) (warnings []string) {
	for _, name := range slices.Sorted(slices.Values(names)) {
		if meant := suggestForUnknown(name); meant != "" && len(warnings) < maxTypoWarnings {
			warnings = append(warnings, fmt.Sprintf("%+.60q has no effect; did you mean %s?", name, meant))
		}
	}
	return warnings
}

// Doubts returns warnings for the property names in c that look misspelled.
func (c Change) Doubts() []string {
	return TypoWarnings(slices.Collect(maps.Keys(c.values)))
}

// suggestForUnknown is like SuggestProperty, but returns "" if name is a known property.
func suggestForUnknown(name string) string {
	if _, known := schema[name]; known {
		return ""
	}
	return SuggestProperty(name)
}

// synonyms maps names that users know from the Dynamo paper and from other stores to the property with that meaning.
// The keys are in the form that typo.Normalize returns.
var synonyms = map[string]struct {
	property string
	warn     bool // whether a node warns a client that sets a property with this name
}{
	"n":                 {"n_val", true},
	"replicationfactor": {"n_val", true},
	"replicas":          {"n_val", false},
	"rf":                {"n_val", false},
	"sloppy":            {"sloppy_quorum", true},
	"siblings":          {"allow_mult", false},
	"lww":               {"last_write_wins", true},
}

// Synonym returns the property for which name is a common synonym, or "" if there is none.
func Synonym(name string) string { return synonyms[typo.Normalize(name)].property }

// SuggestProperty returns the settable property that a user probably meant by name, for a "did you
// mean" message, or "" if there is none. It recognizes misspellings, and returns a correct name
// unchanged. It also recognizes unambiguous synonyms, such as "lww" for last_write_wins, whereas
// [Synonym] knows all synonyms.
func SuggestProperty(name string) string {
	if s := synonyms[typo.Normalize(name)]; s.warn {
		return s.property
	}
	return typo.Closest(name, propertyNames(flags.isSettable))
}
