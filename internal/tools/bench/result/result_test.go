package result

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"
)

const golden = "testdata/run.json"

// TestSchema decodes the golden file and encodes it again, and checks that consumers of the JSON
// would see the same data. It fails if a field was renamed, removed or given another type. Only add
// to the golden file: an incompatible format needs a new [Schema] and a new file.
func TestSchema(t *testing.T) {
	file, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	decoder := json.NewDecoder(bytes.NewReader(file))
	decoder.DisallowUnknownFields()
	var run Run
	if err := decoder.Decode(&run); err != nil {
		t.Fatalf("%s cannot be decoded any more: %v", golden, err)
	}
	if run.Schema != Schema {
		t.Errorf("%s has the schema %q, the package %q: a new schema needs a file of its own", golden, run.Schema, Schema)
	}
	again, err := json.Marshal(run)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range missingFrom("", parseJSON(t, file), parseJSON(t, again)) {
		t.Error(p)
	}
}

// The golden file protects only the fields that it contains, so every field must have a value
// there.
func TestGoldenFileCoversEveryField(t *testing.T) {
	file, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	var run Run
	if err := json.Unmarshal(file, &run); err != nil {
		t.Fatal(err)
	}
	all, filled := map[string]bool{}, map[string]bool{}
	collectFields(reflect.TypeFor[Run](), all)
	collectNonZeroFields(reflect.ValueOf(run), filled)
	for name := range all {
		if !filled[name] {
			t.Errorf("the field %s has no value in %s: add one by hand", name, golden)
		}
	}
	if len(all) < 80 {
		t.Errorf("only %d fields were looked at", len(all))
	}
}

func parseJSON(t *testing.T, file []byte) any {
	t.Helper()
	var v any
	if err := json.Unmarshal(file, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// missingFrom describes the parts of want that are absent from got or have another value there. It
// ignores additions in got.
func missingFrom(path string, want, got any) []string {
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		if !ok {
			return []string{path + " is no object any more"}
		}
		var problems []string
		for name, v := range want {
			other, there := got[name]
			if !there {
				problems = append(problems, path+"."+name+" is gone")
				continue
			}
			problems = append(problems, missingFrom(path+"."+name, v, other)...)
		}
		slices.Sort(problems)
		return problems
	case []any:
		got, ok := got.([]any)
		if !ok || len(got) != len(want) {
			return []string{path + " is no array of the same length any more"}
		}
		var problems []string
		for i := range want {
			problems = append(problems, missingFrom(fmt.Sprintf("%s[%d]", path, i), want[i], got[i])...)
		}
		return problems
	}
	if !reflect.DeepEqual(want, got) {
		return []string{fmt.Sprintf("%s was %v, is %v", path, want, got)}
	}
	return nil
}

// resultStruct removes the slices and pointers around t, and reports whether the remaining type is
// a struct of this package.
func resultStruct(t reflect.Type) (reflect.Type, bool) {
	for t.Kind() == reflect.Slice || t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t, t.Kind() == reflect.Struct && t != reflect.TypeFor[time.Time]()
}

// collectFields adds the names of all fields of t and of its nested structs to found.
func collectFields(t reflect.Type, found map[string]bool) {
	for f := range t.Fields() {
		found[t.Name()+"."+f.Name] = true
		if inner, ok := resultStruct(f.Type); ok && inner != t {
			collectFields(inner, found)
		}
	}
}

// collectNonZeroFields adds the names of all non-zero fields in v, including nested fields, to
// found.
func collectNonZeroFields(v reflect.Value, found map[string]bool) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			collectNonZeroFields(v.Elem(), found)
		}
	case reflect.Slice:
		for i := range v.Len() {
			collectNonZeroFields(v.Index(i), found)
		}
	case reflect.Struct:
		if _, ok := resultStruct(v.Type()); !ok {
			return
		}
		for i := range v.NumField() {
			if f := v.Type().Field(i); !v.Field(i).IsZero() {
				found[v.Type().Name()+"."+f.Name] = true
			}
			collectNonZeroFields(v.Field(i), found)
		}
	}
}
