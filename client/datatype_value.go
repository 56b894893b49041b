package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"
)

// DataType is the name of a data type, as in the bucket property "datatype".
type DataType string

// The data types. The built-in bucket types "counters", "sets", "gsets", "maps" and "hlls" hold them.
const (
	TypeCounter DataType = "counter"
	TypeSet     DataType = "set"
	TypeGSet    DataType = "gset" // a grow-only set
	TypeMap     DataType = "map"
	TypeHLL     DataType = "hll" // a HyperLogLog sketch
)

// TypedValue is the value of a key that has a data type. The server has already merged concurrent
// updates, so there are no siblings.
//
// The result of an update has only Receipt and RequestID, unless the update asked for the value.
// Even then, JSON is empty if the value has already expired, or was deleted or replaced, or if
// the node could not reach the earlier writes of a [Session].
// The methods that decode the value return an error that matches [ErrWrongType] if the value has
// another type.
type TypedValue struct {
	Type DataType
	// JSON is the value as the server sent it: a number for a counter or a sketch, an array for a
	// set, and an object for a map.
	JSON json.RawMessage
	// Context identifies the updates that the value of a set or map includes. Pass it in
	// [ApplyOptions.Context] to remove elements or fields, or in [DeleteOptions.Context].
	Context string
	// Sketch is the encoded sketch for [SketchOp.Merge], if [TypedGetOptions.IncludeSketch] was set.
	Sketch []byte
	// Expires is the time at which the value expires, or zero if it does not expire.
	Expires time.Time
	// Receipt reports how many replicas took part in the request.
	Receipt Receipt
	// RequestID is the request id of an update. It is empty after a read, and after an update that
	// had an idempotency key.
	RequestID string
}

// MapValue has the fields of a map by their kind. The keys of the Go maps are names without a
// suffix. A Go map is nil if there is no field of its kind.
type MapValue struct {
	Counters  map[string]int64
	Sets      map[string][]string
	Registers map[string]string
	Flags     map[string]bool
	Maps      map[string]MapValue
}

var errNoValue = errors.New("client: the result has no value, because the update did not ask for it, or the value was already gone or older than the session")

// Counter returns the exact value of a counter. Increments at different replicas can add up to more
// than an int64 holds. Counter then returns an error, and [TypedValue.BigCounter] returns the value.
func (v *TypedValue) Counter() (int64, error) { return decodeTyped[int64](v, TypeCounter) }

// BigCounter returns the exact value of a counter of any size.
func (v *TypedValue) BigCounter() (*big.Int, error) { return decodeTyped[*big.Int](v, TypeCounter) }

// Set returns the elements of a set or a grow-only set, sorted by their bytes.
func (v *TypedValue) Set() ([]string, error) { return decodeTyped[[]string](v, TypeSet, TypeGSet) }

// Estimate returns the approximate number of distinct elements that were added to a sketch.
func (v *TypedValue) Estimate() (int64, error) { return decodeTyped[int64](v, TypeHLL) }

// Map returns the fields of a map. It returns an error if a counter does not fit into an int64, in
// which case [TypedValue.JSON] has the exact value.
func (v *TypedValue) Map() (MapValue, error) {
	fields, err := decodeTyped[map[string]json.RawMessage](v, TypeMap)
	if err != nil {
		return MapValue{}, err
	}
	m, err := decodeFields(fields)
	if err != nil {
		return MapValue{}, fmt.Errorf("client: decode the map: %w", err)
	}
	return m, nil
}

// decodeTyped decodes the JSON of v, which must have one of the wanted types.
func decodeTyped[T any](v *TypedValue, wanted ...DataType) (T, error) {
	var value, zero T
	switch {
	case len(v.JSON) == 0:
		return zero, errNoValue
	case !slices.Contains(wanted, v.Type):
		return zero, fmt.Errorf("%w: the value has the type %s, not %s", ErrWrongType, v.Type, wanted[0])
	}
	if err := json.Unmarshal(v.JSON, &value); err != nil {
		return zero, fmt.Errorf("client: decode the %s: %w", v.Type, err)
	}
	return value, nil
}

// decodeFields sorts the fields of a map by the suffixes of their names.
func decodeFields(fields map[string]json.RawMessage) (m MapValue, err error) {
	for field, raw := range fields {
		cut := strings.LastIndexByte(field, '_')
		switch name := field[:max(cut, 0)]; field[max(cut, 0):] {
		case "_counter":
			err = decodeField(&m.Counters, name, raw)
		case "_set":
			err = decodeField(&m.Sets, name, raw)
		case "_register":
			err = decodeField(&m.Registers, name, raw)
		case "_flag":
			err = decodeField(&m.Flags, name, raw)
		case "_map":
			var nested map[string]json.RawMessage
			if err = json.Unmarshal(raw, &nested); err == nil {
				if m.Maps == nil {
					m.Maps = map[string]MapValue{}
				}
				m.Maps[name], err = decodeFields(nested)
			}
		default:
			err = errors.New("this client does not know the kind of the field")
		}
		if err != nil {
			return MapValue{}, fmt.Errorf("field %.100q: %w", field, err)
		}
	}
	return m, nil
}

// decodeField adds one field to *fields, which it creates if necessary.
func decodeField[T any](fields *map[string]T, name string, raw json.RawMessage) error {
	var value T
	if err := json.Unmarshal(raw, &value); err != nil {
		return err
	}
	if *fields == nil {
		*fields = map[string]T{}
	}
	(*fields)[name] = value
	return nil
}
