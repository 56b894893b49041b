package terms

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// These limits apply to the declarations of one bucket or type.
const (
	MaxDeclarations = 16
	maxFieldBytes   = 128
	maxPointers     = 8
	maxPointerBytes = 512
	maxPointerDepth = 32
)

// Declaration says where in a JSON value the terms of a field are.
type Declaration struct {
	Field string // in lower case, with a suffix that [KindOf] accepts
	// Pointers holds one JSON Pointer (RFC 6901), or several whose strings are joined into one term.
	Pointers []string
}

// From returns the pointers as they are declared: a string, or a list of strings.
func (d Declaration) From() any {
	if len(d.Pointers) == 1 {
		return d.Pointers[0]
	}
	return d.Pointers
}

// Equal reports whether two declarations have the same field and pointers.
func (d Declaration) Equal(o Declaration) bool {
	return d.Field == o.Field && slices.Equal(d.Pointers, o.Pointers)
}

// Declarations validates the decoded JSON value of the bucket property "indexes", and returns its declarations sorted by
// field. It omits a field that is null, and does not apply MaxDeclarations. An error is a message for the user.
func Declarations(value any) ([]Declaration, error) {
	fields, ok := value.(map[string]any)
	if !ok {
		return nil, errors.New(`must be an object that maps index names to JSON Pointers, such as {"email_bin":"/email"}`)
	}
	var list []Declaration
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		d, err := newDeclaration(strings.ToLower(name), fields[name])
		if err == nil && slices.ContainsFunc(list, func(o Declaration) bool { return o.Field == d.Field }) {
			err = errors.New("it is declared twice, because the case of a name is ignored")
		}
		if err != nil {
			return nil, fmt.Errorf("the index %.140q is invalid: %w", name, err)
		}
		list = append(list, d)
	}
	list = slices.DeleteFunc(list, func(d Declaration) bool { return d.Pointers == nil })
	slices.SortFunc(list, func(a, b Declaration) int { return strings.Compare(a.Field, b.Field) })
	return list, nil
}

func newDeclaration(field string, from any) (Declaration, error) {
	d := Declaration{Field: field}
	kind, ok := KindOf(field)
	switch {
	case !ok:
		return d, errors.New("its name must end in _bin (strings), _int (integers) or _num (numbers)")
	case len(field) > maxFieldBytes || strings.Trim(field, "abcdefghijklmnopqrstuvwxyz0123456789_-.") != "":
		return d, fmt.Errorf("its name must have at most %d ASCII letters, digits, underscores, hyphens and dots", maxFieldBytes)
	case from == nil:
		return d, nil
	}
	pointers, isList := from.([]any)
	switch {
	case !isList:
		pointers = []any{from}
	case len(pointers) == 0 || len(pointers) > maxPointers:
		return d, fmt.Errorf("a list must have 1 to %d pointers", maxPointers)
	case len(pointers) > 1 && kind != Binary:
		return d, errors.New("a list of pointers joins strings, so the name must end in _bin")
	}
	for _, p := range pointers {
		pointer, isString := p.(string)
		if !isString {
			return d, errors.New(`it must be a JSON Pointer such as "/address/city", or a list of pointers`)
		}
		if _, err := parsePointer(pointer); err != nil {
			return d, err
		}
		d.Pointers = append(d.Pointers, pointer)
	}
	return d, nil
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// parsePointer returns the member names and array indexes of a JSON Pointer. The empty pointer is the whole value.
func parsePointer(pointer string) ([]string, error) {
	if pointer == "" {
		return nil, nil
	}
	steps := strings.Split(pointer, "/")[1:]
	switch {
	case pointer[0] != '/':
		return nil, fmt.Errorf(`the JSON Pointer %.80q must start with a slash, as in "/address/city"`, pointer)
	case len(pointer) > maxPointerBytes || len(steps) > maxPointerDepth:
		return nil, fmt.Errorf("a JSON Pointer may have at most %d bytes and %d levels", maxPointerBytes, maxPointerDepth)
	case strings.Count(pointer, "~") != strings.Count(pointer, "~0")+strings.Count(pointer, "~1"):
		return nil, fmt.Errorf("in the JSON Pointer %.80q, write ~0 for a tilde and ~1 for a slash within a name", pointer)
	}
	for i, step := range steps {
		steps[i] = pointerEscapes.Replace(step)
	}
	return steps, nil
}

// EncodeDeclarations returns the canonical JSON of valid declarations.
func EncodeDeclarations(list []Declaration) []byte {
	fields := make(map[string]any, len(list))
	for _, d := range list {
		fields[d.Field] = d.From()
	}
	text, err := json.Marshal(fields)
	if err != nil {
		panic("terms: encode strings as JSON: " + err.Error())
	}
	return text
}

// ParseDeclarations is like [Declarations] for the text of the JSON value. The empty text has no declarations.
func ParseDeclarations(text string) ([]Declaration, error) {
	if text == "" {
		return nil, nil
	}
	var value any
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		return nil, err
	}
	return Declarations(value)
}
