package props

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"cartwheel/internal/base/typo"
)

// findIndexSlip returns a message if c is a valid change of the indexes in s that its client can hardly mean, and otherwise "".
func (c Change) findIndexSlip(s *Set) (problem string) {
	own := s.ownIndexes(c.key)
	if c.values[indexesInForce] == nil || c.isRestored || len(own) == 0 {
		return ""
	}

	changes := c.indexChanges()
	if len(changes) == 0 {
		return `an empty object changes no index; send {"indexes":null} to remove all indexes, or {"indexes":{"NAME":null}} to remove one`
	}

	untouched := maps.Clone(own)
	maps.DeleteFunc(untouched, func(field string, _ json.RawMessage) bool {
		_, isChanged := changes[field]
		return isChanged
	})
	registers := s.entry(c.key).indexRegisters()

	for _, field := range slices.Sorted(maps.Keys(changes)) {
		_, hasExisted := registers[indexPrefix+field] // A removed index keeps its register, so a removal can be repeated.
		if changes[field] == nil && !hasExisted {
			if meant := typo.Closest(field, slices.Sorted(maps.Keys(untouched))); meant != "" && !differOnlyInDigits(field, meant) {
				return fmt.Sprintf("there is no index %s to remove; did you mean %s?", field, meant)
			}
		}

		if own[field] != nil && hasEmptyPointer(changes[field]) && !hasEmptyPointer(own[field]) {
			return fmt.Sprintf("an empty pointer would replace the pointer of the index %s; send a pointer such as /email, "+
				"or remove the index first if it should index the whole value", field)
		}
	}
	return ""
}

// differOnlyInDigits reports whether two names are like email_bin and email2_bin, which are two indexes and not a misspelling.
func differOnlyInDigits(a, b string) bool {
	withoutDigits := func(name string) string { return strings.Join(strings.FieldsFunc(name, unicode.IsDigit), "") }
	return withoutDigits(a) == withoutDigits(b)
}

// hasEmptyPointer reports whether a declaration has the pointer "", which is also what an unset variable produces.
func hasEmptyPointer(declaration json.RawMessage) bool {
	var pointers []string
	isList := json.Unmarshal(declaration, &pointers) == nil
	return isList && slices.Contains(pointers, "") || string(declaration) == `""`
}
