package props

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// CheckResent returns an error if the body of a change would succeed without doing what its client means. shown has the properties
// that a read returns. A client that sends all of them back means to remove any index that it has left out. Any other client
// that sends a stored misspelling means the real property. CheckResent leaves a malformed body to the parser.
func CheckResent(body []byte, shown map[string]json.RawMessage) error {
	given := unwrap(body)
	if !isResent(given, shown) {
		return checkStoredMisspellings(given, shown)
	}

	if removesAll := given[indexesName] != nil && splitIndexes(given[indexesName]) == nil; removesAll {
		return nil
	}

	named := splitIndexes(given[indexesName])
	omitted := slices.DeleteFunc(slices.Sorted(maps.Keys(splitIndexes(shown[indexesName]))), func(field string) bool {
		_, isNamed := named[field]
		return isNamed
	})
	if len(omitted) == 0 {
		return nil
	}
	return fmt.Errorf(`the body has all properties except the indexes %s, but leaving out an index does not remove it; `+
		`to remove it, send {"indexes":{%q:null}}, and to keep it, send only the properties that change`, strings.Join(omitted, ", "), omitted[0])
}

// unwrap returns the properties in a body with or without the wrapper "props", or nil if the body is malformed.
func unwrap(body []byte) (given map[string]json.RawMessage) {
	if wrapped, err := parseBody(body, ErrForm); err == nil {
		return wrapped
	}
	if json.Unmarshal(bytes.TrimPrefix(body, []byte("\ufeff")), &given) != nil {
		return nil
	}
	return given
}

// isResent reports whether given has every settable property of shown, apart from the indexes.
func isResent(given, shown map[string]json.RawMessage) bool {
	for name := range shown {
		if hasEffect(name) && name != indexesName && given[name] == nil {
			return false
		}
	}
	return true
}

// checkStoredMisspellings returns an error if given repeats a misspelt property that an earlier release has stored.
func checkStoredMisspellings(given, shown map[string]json.RawMessage) error {
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if meant := suggestForUnknown(name); meant != "" && meant != name && isSameJSON(given[name], shown[name]) {
			return misspellingError(name, meant)
		}
	}
	return nil
}
