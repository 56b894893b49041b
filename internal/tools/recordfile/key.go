package recordfile

import (
	"fmt"
	"strconv"
	"strings"
)

// findKey returns the key that spec selects in a valid JSON object. spec is a field name, a JSON Pointer, or a
// comma-separated list of both. parse converts the JSON of one field to text.
func findKey(object []byte, spec string, parse func(name string, raw []byte) (string, error)) (string, error) {
	parts := strings.Split(spec, ",")
	if len(parts) > 1 && findChild(object, spec) != nil {
		parts = []string{spec}
	}
	for i, name := range parts {
		raw := findChild(object, name)
		if raw == nil && strings.HasPrefix(name, "/") {
			raw = followPointer(object, name)
		}
		if raw == nil {
			raw = []byte("null")
		}
		var err error
		if parts[i], err = parse(name, raw); err != nil {
			return "", err
		}
		if parts[i] == "" {
			return "", fmt.Errorf("the field %q given by --key %w", name, errNoKey)
		}
	}
	return joinKey(parts), nil
}

// joinKey joins the parts of a key with "|". It escapes that character in all parts but the last, so that different parts
// never give the same key.
func joinKey(parts []string) string {
	var key strings.Builder
	for _, part := range parts[:len(parts)-1] {
		key.WriteString(strings.ReplaceAll(strings.ReplaceAll(part, `\`, `\\`), "|", `\|`) + "|")
	}
	return key.String() + parts[len(parts)-1]
}

// followPointer returns the part of a valid JSON value that a JSON Pointer selects, or nil.
func followPointer(raw []byte, pointer string) []byte {
	for name := range strings.SplitSeq(pointer[1:], "/") {
		raw = findChild(raw, strings.ReplaceAll(strings.ReplaceAll(name, "~1", "/"), "~0", "~"))
	}
	return raw
}

// findChild returns the named field or numbered element of a valid JSON value, or nil. It ignores case unless a field has
// exactly that name. raw may be nil.
func findChild(raw []byte, name string) (child []byte) {
	switch {
	case isObject(raw):
		_ = eachField(raw, func(field string, value []byte) error { // the callback never fails
			if field == name || child == nil && strings.EqualFold(field, name) {
				child = value
			}
			return nil
		})
	case len(raw) > 0 && raw[0] == '[':
		i := 0
		_ = eachElement(raw, func(value []byte) error { // the callback never fails
			if strconv.Itoa(i) == name {
				child = value
			}
			i++
			return nil
		})
	}
	return child
}

func isObject(raw []byte) bool { return len(raw) > 0 && raw[0] == '{' }
