package recordfile

import (
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/jsonsyntax"
)

// typedFields holds the fields that only the record of a data type has.
type typedFields struct {
	dataType client.DataType
	sketch   []byte
}

// build returns the typed value of a record. d has the record's value and expiry time, and rec has
// its other fields.
func (f *typedFields) build(rec *Record, d *valueBuilder) (*client.TypedValue, error) {
	v := d.value
	switch f.dataType {
	case client.TypeCounter, client.TypeSet, client.TypeGSet, client.TypeMap, client.TypeHLL:
	default:
		return nil, errors.New(`"datatype" must be counter, set, gset, map or hll; ` +
			"if the field is your own data, use --columns")
	}
	switch isSketch := f.dataType == client.TypeHLL; {
	case rec.Values != nil || rec.Context != "" || v.ContentType != "" || v.ContentEncoding != "" || v.Meta != nil || v.Extra != nil:
		return nil, errors.New(`a record with "datatype" can have only a key, "value", "sketch" and "expires"`)
	case isSketch != (len(f.sketch) > 0):
		return nil, errors.New(`a record needs "sketch" if its "datatype" is hll, and cannot have "sketch" otherwise`)
	case isSketch: // The value is only an estimate for the reader.
	case d.defaultType != JSONType:
		return nil, wrongShapeError(string(f.dataType))
	default:
		if err := CheckTypedValue(f.dataType, v.Body); err != nil {
			return nil, err
		}
	}
	return &client.TypedValue{Type: f.dataType, JSON: v.Body, Sketch: f.sketch, Expires: v.ExpireAt}, nil
}

// CheckTypedValue returns an error unless text is the JSON of a counter, set, grow-only set or map of
// the given type. Unlike the methods of [client.TypedValue], it rejects everything that decoding would
// alter, such as null, a repeated field and half of a surrogate pair.
func CheckTypedValue(t client.DataType, text []byte) error {
	if !jsonsyntax.IsValid(text) {
		return wrongShapeError(string(t))
	}
	if err := new(typedChecker).checkItem(string(t), appendCompact(nil, text), 1); err != nil {
		return err
	}

	if t == client.TypeMap && !jsontext.Value(text).IsValid() {
		return errors.New("the name of a map field is not valid Unicode")
	}
	return nil
}

// typedChecker checks one value of a data type.
type typedChecker struct{ items int }

// checkItem checks valid JSON for a value or a map field of the given kind. depth is 1 for the value.
func (c *typedChecker) checkItem(kind string, raw []byte, depth int) error {
	if c.items++; c.items > maxTypedItems {
		return errTooManyItems
	}
	switch {
	case kind == "counter":
		if _, err := strconv.ParseInt(string(raw), 10, 64); err == nil {
			return nil
		}
	case kind == "flag" && (raw[0] == 't' || raw[0] == 'f'):
		return nil
	case (kind == "register" || kind == "element") && raw[0] == '"':
		if _, ok := unquote(raw); !ok {
			return errors.New("the value contains an unpaired UTF-16 surrogate; correct its \\u escape")
		}
		return nil
	case (kind == "set" || kind == "gset") && raw[0] == '[':
		return eachElement(raw, func(element []byte) error { return c.checkItem("element", element, depth) })
	case kind == "map" && raw[0] == '{':
		return c.checkFields(raw, depth)
	}
	return wrongShapeError(kind)
}

func (c *typedChecker) checkFields(raw []byte, depth int) error {
	if depth > maxMapDepth {
		return errMapTooDeep
	}
	seen := map[string]bool{}
	return eachField(raw, func(name string, value []byte) error {
		cut := strings.LastIndexByte(name, '_')
		kind := name[cut+1:]
		switch {
		case cut < 0 || kind != "counter" && kind != "set" && kind != "register" && kind != "flag" && kind != "map":
			return fmt.Errorf("the name of the map field %q must be valid text that ends with _counter, _set, _register, _flag or _map", truncateName(name))
		case seen[name]:
			return fmt.Errorf("the map field %q occurs twice; remove one of them", truncateName(name))
		}
		seen[name] = true
		return c.checkItem(kind, value, depth+1)
	})
}

func wrongShapeError(kind string) error {
	if kind == "element" {
		return errors.New("each element of a set must be a string")
	}
	return fmt.Errorf("the value of a %s must be %s", kind, map[string]string{
		"counter": "a signed 64-bit integer", "set": "an array of strings", "gset": "an array of strings",
		"map": "an object", "register": "a string", "flag": "true or false",
	}[kind])
}

// jsonTypedRecord holds the fields that follow the key of a record with a data type.
type jsonTypedRecord struct {
	DataType client.DataType `json:"datatype"`
	Value    json.RawMessage `json:"value,omitempty"`
	Sketch   []byte          `json:"sketch,omitempty"`
	Expires  time.Time       `json:"expires,omitzero"`
}
