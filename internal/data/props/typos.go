package props

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"cartwheel/internal/base/typo"
)

// CheckSpelling returns an error if c sets an unknown property whose name resembles that of a known one. It accepts a value that
// s already shows, because clients send back what they have read. Other unknown properties are stored, as in Riak.
func (c Change) CheckSpelling(s *Set) error {
	shown := s.JSON(c.key.typ, c.key.bucket)
	if c.key.isType() {
		shown = s.TypeJSON(c.key.typ)
	}

	for _, name := range slices.Sorted(maps.Keys(c.values)) {
		if meant := suggestForUnknown(name); meant != "" && !bytes.Equal(c.values[name], shown[name]) {
			return misspellingError(name, meant)
		}
	}
	return nil
}

func misspellingError(name, meant string) error {
	return fmt.Errorf("%+.60q is not a property that can be set; did you mean %s?", name, meant)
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
	property  string
	isRefused bool // whether a node refuses a property with this name, which has no other plausible meaning
}{
	"n":                 {"n_val", true},
	"replicationfactor": {"n_val", true},
	"replicas":          {"n_val", false},
	"rf":                {"n_val", false},
	"sloppy":            {"sloppy_quorum", true},
	"siblings":          {"allow_mult", false},
	"lww":               {"last_write_wins", true},

	// typo.Closest does not find these misspellings, because ttl is too short, and index needs two edits.
	"index": {indexesName, true},
	"tl":    {ttlName, true},
	"tll":   {ttlName, true},
	"tlt":   {ttlName, true},
	"tt":    {ttlName, true},
	"ttll":  {ttlName, true},
	"ttls":  {ttlName, true},
	"tttl":  {ttlName, true},
}

// Synonym returns the property for which name is a common synonym, or "" if there is none.
func Synonym(name string) string { return synonyms[typo.Normalize(name)].property }

// SuggestProperty returns the settable property that a user probably meant by name, for a "did you
// mean" message, or "" if there is none. It recognizes misspellings, and returns a correct name
// unchanged. It also recognizes unambiguous synonyms, such as "lww" for last_write_wins, whereas
// [Synonym] knows all synonyms.
func SuggestProperty(name string) string {
	if s := synonyms[typo.Normalize(name)]; s.isRefused {
		return s.property
	}
	return typo.Closest(name, propertyNames(flags.isSettable))
}
