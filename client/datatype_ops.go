package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"
)

// maxMapDepth is the server's limit on the nesting of maps. It also stops the encoding of a MapOp
// that contains itself.
const maxMapDepth = 16

// Operation is a change to a value of a data type, for [Client.Apply] and [BatchOp.Update]. It is a
// [CounterOp], [SetOp], [SketchOp], [MapOp] or [RawOp]. An operation is applied completely or not at
// all.
//
// All elements, field names and registers must be valid UTF-8. Otherwise the operation is not sent,
// and the error matches [ErrBadRequest]. Encode binary data, for example in base64.
type Operation interface {
	// encode returns the operation as one line of JSON. The same operation always has the same
	// encoding, so that the server recognizes a retry.
	encode() ([]byte, error)
}

// CounterOp adds an amount to a counter. The amount may be negative.
type CounterOp int64

// SetOp changes a set or a grow-only set. Its removals run before its additions.
type SetOp struct {
	Add []string
	// Remove has the elements to remove. Pass the context of a read in [ApplyOptions.Context], so
	// that only the additions that the read saw are undone. A grow-only set rejects removals.
	Remove []string
}

// SketchOp changes a HyperLogLog sketch.
type SketchOp struct {
	// Add has the elements to count.
	Add []string
	// Merge is the [TypedValue.Sketch] of another key, whose elements are all added to this sketch.
	Merge []byte
}

// MapOp changes the fields of a map, and creates the fields that do not exist. Its removals run
// before its updates.
//
// A field is identified by its name and its kind, so the counter "a" and the set "a" are different
// fields. The keys of the Go maps are names without a suffix.
type MapOp struct {
	Counters  map[string]int64  // the amounts to add
	Sets      map[string]SetOp  // the changes to sets
	Registers map[string]string // the strings to assign
	Flags     map[string]bool   // true enables a flag, and false disables it
	Maps      map[string]MapOp  // the changes to nested maps
	// Remove has the fields to remove. Each name ends with the kind of its field: "_counter", "_set",
	// "_register", "_flag" or "_map". See [SetOp.Remove] about the context.
	Remove []string
}

// RawOp is an operation in the JSON syntax of the HTTP API, such as {"add":"milk"}.
type RawOp []byte

func (op CounterOp) encode() ([]byte, error) { return strconv.AppendInt(nil, int64(op), 10), nil }

func (op SetOp) encode() ([]byte, error) {
	tree, err := op.toJSON()
	if err != nil {
		return nil, err
	}
	return marshalOperation(tree)
}

// setOpJSON is the JSON form of a SetOp. The server runs the members in this order.
type setOpJSON struct {
	Remove []string `json:"remove_all,omitempty"`
	Add    []string `json:"add_all,omitempty"`
}

func (op SetOp) toJSON() (setOpJSON, error) {
	return setOpJSON{op.Remove, op.Add}, checkUTF8("element", slices.Concat(op.Remove, op.Add)...)
}

func (op SketchOp) encode() ([]byte, error) {
	if err := checkUTF8("element", op.Add...); err != nil {
		return nil, err
	}
	return marshalOperation(struct {
		Add   []string `json:"add_all,omitempty"`
		Merge []byte   `json:"merge,omitempty"`
	}{op.Add, op.Merge})
}

func (op MapOp) encode() ([]byte, error) {
	tree, err := op.toJSON(1)
	if err != nil {
		return nil, err
	}
	return marshalOperation(tree)
}

// mapOpJSON is the JSON form of a MapOp.
type mapOpJSON struct {
	Remove []string       `json:"remove,omitempty"`
	Update map[string]any `json:"update,omitempty"`
}

// toJSON converts the operation on a map at the given depth, which is 1 for the outermost map.
func (op MapOp) toJSON(depth int) (tree mapOpJSON, err error) {
	if depth > maxMapDepth {
		return tree, fmt.Errorf("maps can be nested only %d deep: %w", maxMapDepth, ErrBadRequest)
	}
	tree = mapOpJSON{Remove: op.Remove, Update: map[string]any{}}
	for name, amount := range op.Counters {
		tree.Update[name+"_counter"] = amount
	}
	for name, enable := range op.Flags {
		tree.Update[name+"_flag"] = "disable"
		if enable {
			tree.Update[name+"_flag"] = "enable"
		}
	}
	for name, text := range op.Registers {
		if err := checkUTF8("register value", text); err != nil {
			return tree, err
		}
		tree.Update[name+"_register"] = text
	}
	for name, set := range op.Sets {
		if tree.Update[name+"_set"], err = set.toJSON(); err != nil {
			return tree, err
		}
	}
	for name, nested := range op.Maps {
		if tree.Update[name+"_map"], err = nested.toJSON(depth + 1); err != nil {
			return tree, err
		}
	}
	for name := range tree.Update {
		if err := checkUTF8("field name", name); err != nil {
			return tree, err
		}
	}
	return tree, checkUTF8("field name", op.Remove...)
}

func (op RawOp) encode() ([]byte, error) {
	if !utf8.Valid(op) {
		return nil, fmt.Errorf("the operation is not valid UTF-8: %w", ErrBadRequest)
	}
	var line bytes.Buffer
	if err := json.Compact(&line, bytes.TrimPrefix(op, []byte("\ufeff"))); err != nil {
		return nil, fmt.Errorf("the operation is not valid JSON (%w): %w", err, ErrBadRequest)
	}
	return line.Bytes(), nil
}

// checkUTF8 rejects text that encoding/json would change. It replaces invalid bytes with U+FFFD,
// which would make different strings equal.
func checkUTF8(what string, texts ...string) error {
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return fmt.Errorf("the %s %.100q is not valid UTF-8: %w", what, text, ErrBadRequest)
		}
	}
	return nil
}

func marshalOperation(tree any) ([]byte, error) {
	var line bytes.Buffer
	enc := json.NewEncoder(&line)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(tree); err != nil {
		return nil, fmt.Errorf("encode the operation: %w: %w", err, ErrBadRequest)
	}
	return bytes.TrimSuffix(line.Bytes(), []byte("\n")), nil
}

// encodeOperation returns the JSON of op. It adds context, unless that is empty, as the member
// "context".
func encodeOperation(op Operation, context string) ([]byte, error) {
	if op == nil {
		return nil, fmt.Errorf("the operation is nil: %w", ErrBadRequest)
	}
	body, err := op.encode()
	if err != nil || context == "" {
		return body, err
	}
	if body[0] != '{' {
		return nil, fmt.Errorf("only an operation on a set or a map can have a context: %w", ErrBadRequest)
	}
	if err := checkUTF8("context", context); err != nil {
		return nil, err
	}
	quoted, err := marshalOperation(context)
	if err != nil {
		return nil, err
	}
	if len(body) > len("{}") {
		quoted = append(quoted, ',')
	}
	return slices.Concat([]byte(`{"context":`), quoted, body[1:]), nil
}
