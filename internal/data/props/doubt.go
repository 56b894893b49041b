package props

import (
	"fmt"
	"slices"

	"cartwheel/internal/base/typo"
)

// maxDoubts bounds the sentences of an answer.
const maxDoubts = 5

// Doubts returns a sentence for each name that looks like a misspelled property. Such a property is
// stored like any unknown one, since clients send back what they read, but it has no effect.
func Doubts(names []string) (doubts []string) {
	for _, name := range slices.Sorted(slices.Values(names)) {
		if meant := likely(name); meant != "" && len(doubts) < maxDoubts {
			doubts = append(doubts, fmt.Sprintf("%+.60q has no effect; did you mean %s?", name, meant))
		}
	}
	return doubts
}

// Doubts returns the sentences about the names in the change.
func (c Change) Doubts() []string {
	names := make([]string, 0, len(c.values))
	for name := range c.values {
		names = append(names, name)
	}
	return Doubts(names)
}

// likely returns the known property that was most likely meant by an unknown name, "" if there is
// none.
func likely(name string) string {
	if _, known := schema[name]; known {
		return ""
	}
	return Meant(name)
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

// Meant returns the property that a name most likely stands for, or "" if no property is similar.
func Meant(name string) string {
	if s := synonyms[typo.Normalize(name)]; s.warn {
		return s.property
	}
	return typo.Closest(name, propertyNames(flags.isSettable))
}

// Closest returns the name in known that name is most likely a misspelling of, or "" if none is similar. It ignores
// letter case and separators, and allows one typing error in names of more than three letters.
func Closest(name string, known []string) (meant string) { return typo.Closest(name, known) }
