// Package formattest pins the JSON encoding of peer messages and metadata files.
//
// A package lists its encoded types in `format_test.go`, each with a sample value and the expected
// JSON. Other releases read this JSON, so an existing name must never change. When you add a
// field, add it to both the value and the JSON, and make sure that older nodes can ignore it.
package formattest

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// A Case is a sample value and its encoding.
type Case struct {
	Name  string
	Value any
	JSON  string // may contain white space between tokens
}

// Check verifies that each value encodes to its JSON and that the JSON decodes to the value.
//
// It also fails if an encoded field has no name in its tag, because renaming that field would
// change the format, or if a field is zero in all cases, because the cases might not cover it.
func Check(t *testing.T, cases []Case) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			if err := c.roundTrip(); err != nil {
				t.Error(err)
			}
		})
	}
	for _, problem := range findUnpinnedFields(cases) {
		t.Error(problem)
	}
}

// roundTrip returns an error unless c.Value encodes to c.JSON, apart from white space, and c.JSON
// decodes to c.Value.
func (c Case) roundTrip() error {
	var want bytes.Buffer
	if err := json.Compact(&want, []byte(c.JSON)); err != nil {
		return fmt.Errorf("parse the expected JSON: %w", err)
	}
	got, err := json.Marshal(c.Value)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	if !bytes.Equal(got, want.Bytes()) {
		return fmt.Errorf("the encoding has changed:\n got %s\nwant %s", got, want.Bytes())
	}
	decoded := reflect.New(reflect.TypeOf(c.Value))
	if err := json.Unmarshal(want.Bytes(), decoded.Interface()); err != nil {
		return fmt.Errorf("decode: %w", err)
	}
	if value := decoded.Elem().Interface(); !reflect.DeepEqual(value, c.Value) {
		return fmt.Errorf("the decoded value differs:\n got %+v\nwant %+v", value, c.Value)
	}
	return nil
}

// findUnpinnedFields describes each encoded field that has no name in its tag or is zero in all
// cases. The result is sorted.
func findUnpinnedFields(cases []Case) (problems []string) {
	fields := coverage{}
	for _, c := range cases {
		fields.visit(reflect.ValueOf(c.Value))
	}
	for id, populated := range fields {
		field := id.parent.Field(id.index)
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name == "" && !isEmbeddedStruct(field) {
			problems = append(problems, fmt.Sprintf("%v.%s has no name in its JSON tag", id.parent, field.Name))
		}
		if !populated {
			problems = append(problems, fmt.Sprintf("%v.%s is not populated in any case", id.parent, field.Name))
		}
	}
	slices.Sort(problems)
	return problems
}

type fieldID struct {
	parent reflect.Type
	index  int
}

// coverage records, for each encoded field, whether some value has populated it.
type coverage map[fieldID]bool

// visit records the encoded fields of v and of all values that v contains. It skips the fields of
// a type that encodes itself, such as time.Time.
func (c coverage) visit(v reflect.Value) {
	if !v.IsValid() || v.Type().Implements(reflect.TypeFor[json.Marshaler]()) ||
		v.Type().Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		c.visit(v.Elem())
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			c.visit(element)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if field.Tag.Get("json") == "-" || !field.IsExported() && !isEmbeddedStruct(field) {
				continue
			}
			id := fieldID{v.Type(), i}
			c[id] = c[id] || isPopulated(v.Field(i))
			c.visit(v.Field(i))
		}
	}
}

// isPopulated reports whether v is not its type's zero value. A slice or map must have at least one
// element.
func isPopulated(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() > 0
	}
	return !v.IsZero()
}

// isEmbeddedStruct reports whether encoding/json promotes the fields of f into its parent when f
// has no tag.
func isEmbeddedStruct(f reflect.StructField) bool {
	t := f.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return f.Anonymous && t.Kind() == reflect.Struct
}
