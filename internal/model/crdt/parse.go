package crdt

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// ParseOperation parses an operation on a value of type t in the JSON syntax of Riak's HTTP API. It also returns the
// operation's member "context", or "" if there is none or the type has no removals. The operation retains body. The error
// wraps [ErrInvalid] or [ErrTooLarge]. See rewrite.go for two further forms.
//
//	counter   5, "increment", "decrement", {"increment":5}, {"decrement":2}
//	set       {"add":"a", "add_all":["b"], "remove":"c", "remove_all":["d"], "context":"..."}
//	gset      {"add":"a", "add_all":["b"]}
//	hll       {"add":"a", "add_all":["b"], "merge":"a sketch in base64"}
//	map       {"update":{"n_counter":5, "r_register":"text", "f_flag":"enable"}, "remove":["s_set"], "context":"..."}
func ParseOperation(t Type, body []byte) (op *Operation, context string, err error) {
	tree, err := decodeJSON(body)
	if err != nil {
		return nil, "", err
	}
	hasEmptyContext := false
	if object, ok := tree.(jsonObject); ok {
		var rest jsonObject
		if rest, context, err = cutContext(t, object); err != nil {
			return nil, "", err
		}
		hasEmptyContext = context == "" && len(rest) < len(object)

		var rewritten bool
		if tree, rewritten = unwrapUpdates(t.rootKind(), rest); !t.HasContext() && len(rest) < len(object) {
			context, rewritten = "", true
		}
		if rewritten {
			var basic bytes.Buffer
			writeJSON(&basic, tree)
			body = basic.Bytes()
		}
	}
	// Each path repeats the names of the fields around it, so a small body could otherwise take gigabytes.
	p := parser{typ: t, pathBytesLeft: 4*len(body) + 1<<20}
	if err := p.parseItem(nil, t.rootKind(), tree, 1); err != nil {
		return nil, "", err
	}
	op = newOperation(t, body, p.removals, p.writes)
	op.hasEmptyContext = hasEmptyContext
	return op, context, nil
}

// cutContext returns the outermost object of an operation without its member "context", and the value of that member.
func cutContext(t Type, object jsonObject) (rest jsonObject, context string, err error) {
	isContext := func(m jsonMember) bool { return m.name == "context" }
	i := slices.IndexFunc(object, isContext)
	if i < 0 {
		return object, "", nil
	}
	context, isText := object[i].value.(string)
	if !isText && object[i].value != nil || slices.ContainsFunc(object[i+1:], isContext) {
		return nil, "", invalidOperation(t, `"context" must be given once, as the string that a read returned`)
	}
	return slices.Delete(object, i, i+1), context, nil
}

// invalidOperation returns the error for a malformed operation on a type or a kind of field.
func invalidOperation(on fmt.Stringer, format string, args ...any) error {
	return newError(ErrInvalid, "Invalid operation on datatype '%s': %s", on, fmt.Sprintf(format, args...))
}

// parser collects the removals and writes of an operation.
type parser struct {
	typ           Type
	pathBytesLeft int
	removals      []removal
	writes        []write
}

// reservePath accounts for a new path of at most n bytes.
func (p *parser) reservePath(n int) error {
	if p.pathBytesLeft -= n; p.pathBytesLeft < 0 {
		return newError(ErrTooLarge, "the operation is too large, because each element and field is stored with the names of the fields around it; "+
			"use shorter field names, or split the operation")
	}
	return nil
}

// parseItem parses the operation on the item of kind k at a path. depth is 1 for the value itself.
func (p *parser) parseItem(at path, k kind, op any, depth int) (err error) {
	w := write{path: at}
	switch k {
	case kindCounter:
		w.amount, err = parseAmount(op)
	case kindRegister:
		w.text, err = parseAssignment(op)
	case kindFlag:
		if text, _ := op.(string); text == "disable" {
			p.removals = append(p.removals, removal{path: at})
		} else if w.enable = text == "enable"; !w.enable {
			err = invalidOperation(k, `expected "enable" or "disable"`)
		}
	case kindSketch:
		err = parseSketchOperation(&w, op)
	case kindSet:
		err = p.parseSetOperation(at, op)
	case kindMap:
		err = p.parseMapOperation(at, op, depth)
	}
	p.writes = append(p.writes, w)
	return err
}

func parseAmount(op any) (int64, error) {
	direction := "increment"
	if object, ok := op.(jsonObject); ok && len(object) == 1 {
		direction, op = object[0].name, object[0].value
	} else if text, ok := op.(string); ok {
		direction, op = text, json.Number("1")
	}
	number, isNumber := op.(json.Number)
	if !isNumber || direction != "increment" && direction != "decrement" {
		return 0, invalidOperation(kindCounter, `expected an integer, "increment", "decrement", {"increment":N} or {"decrement":N}`)
	}
	amount, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil {
		return 0, invalidOperation(kindCounter, "the amount must be a signed 64-bit integer without a fraction or exponent, but is %s", quote(number))
	}
	if direction == "decrement" {
		if amount == math.MinInt64 {
			return 0, invalidOperation(kindCounter, "a decrement by %d is an increment that does not fit into a signed 64-bit integer", amount)
		}
		amount = -amount
	}
	return amount, nil
}

func parseAssignment(op any) (string, error) {
	if object, ok := op.(jsonObject); ok && len(object) == 1 && object[0].name == "assign" {
		op = object[0].value
	}
	text, ok := op.(string)
	if !ok {
		return "", invalidOperation(kindRegister, `expected a string or {"assign":"text"}`)
	}
	return text, nil
}

// parseElements returns the elements of a member such as "add", which has one string, or "add_all", which has a list.
func parseElements(on Type, m jsonMember) ([]string, error) {
	if !strings.HasSuffix(m.name, "_all") {
		element, ok := m.value.(string)
		if !ok {
			return nil, invalidOperation(on, `"%s" needs one string; use "%[1]s_all" for a list of strings`, m.name)
		}
		return []string{element}, nil
	}
	elements, ok := asStrings(m.value)
	if !ok {
		return nil, invalidOperation(on, `"%s" needs a list of strings`, m.name)
	}
	return elements, nil
}

func asStrings(value any) ([]string, bool) {
	list, ok := value.([]any)
	texts := make([]string, len(list))
	for i := 0; i < len(list) && ok; i++ {
		texts[i], ok = list[i].(string)
	}
	return texts, ok
}

// membersOf returns the members of an operation that must be an object with some of the allowed names.
func membersOf(on Type, op any, allowed ...string) (jsonObject, error) {
	object, ok := op.(jsonObject)
	if !ok {
		return nil, invalidOperation(on, "expected an object with the members %s", strings.Join(allowed, ", "))
	}
	for _, m := range object {
		if !slices.Contains(allowed, m.name) {
			return nil, invalidOperation(on, "the member %s is not allowed here; use %s", quote(m.name), strings.Join(allowed, ", "))
		}
	}
	return object, nil
}

func parseSketchOperation(w *write, op any) error {
	members, err := membersOf(HLL, op, "add", "add_all", "merge")
	if err != nil {
		return err
	}
	for _, m := range members {
		if m.name == "merge" {
			text, _ := m.value.(string)
			encoded, err := base64.StdEncoding.DecodeString(text)
			if err != nil || !isValidSketch(encoded) {
				return invalidOperation(HLL, `"merge" needs the sketch that a read with include_sketch=true has returned`)
			}
			w.sketches = append(w.sketches, encoded)
			continue
		}
		elements, err := parseElements(HLL, m)
		if err != nil {
			return err
		}
		for _, element := range elements {
			w.hashes = append(w.hashes, xxhash.Sum64String(element))
		}
	}
	// The checksum must not depend on the order in which a client iterates over its elements.
	slices.Sort(w.hashes)
	return nil
}

// parseSetOperation reduces the members of an operation on a set to at most one removal and one write for each element.
func (p *parser) parseSetOperation(at path, op any) error {
	on, allowed := Set, []string{"add", "add_all", "remove", "remove_all"}
	if p.typ == GSet {
		on, allowed = GSet, allowed[:2]
	}
	members, err := membersOf(on, op, allowed...)
	if err != nil {
		return err
	}
	type change struct{ added, removed, removedFirst, removedLast bool }
	changes := map[string]change{}
	for _, m := range members {
		elements, err := parseElements(on, m)
		if err != nil {
			return err
		}
		removes := strings.HasPrefix(m.name, "remove")
		for _, element := range elements {
			c, seen := changes[element]
			changes[element] = change{c.added || !removes, c.removed || removes, c.removedFirst || removes && !seen, removes}
		}
	}

	// A write is large, so growing the list step by step would allocate several times its size.
	additions := 0
	for _, c := range changes {
		if c.added {
			additions++
		}
	}
	p.writes = slices.Grow(p.writes, additions)

	for element, c := range changes {
		if err := p.reservePath(len(at) + len(element) + 1); err != nil {
			return err
		}
		elementPath := at.withElement(element)
		if c.removed {
			p.removals = append(p.removals, removal{path: elementPath, mustExist: c.removedFirst})
		}
		if c.added {
			p.writes = append(p.writes, write{path: elementPath, retracted: c.removedLast})
		}
	}
	return nil
}

func (p *parser) parseMapOperation(at path, op any, depth int) error {
	if depth > maxDepth {
		return invalidOperation(Map, "maps can be nested only %d deep", maxDepth)
	}
	members, err := membersOf(Map, op, "update", "remove")
	if err != nil {
		return err
	}
	var removed []string
	var updates jsonObject
	for _, m := range members {
		fields, isObject := m.value.(jsonObject)
		names, isList := asStrings(m.value)
		switch name, isName := m.value.(string); {
		case m.name == "update" && isObject:
			updates = append(updates, fields...)
		case m.name == "remove" && isName:
			removed = append(removed, name)
		case m.name == "remove" && isList:
			removed = append(removed, names...)
		default:
			return invalidOperation(Map, `"update" needs an object with an operation for each field, and "remove" needs a list of field names`)
		}
	}
	return p.parseFields(at, removed, updates, depth)
}

// parseFields parses the removals and updates of the fields of the map at a path.
func (p *parser) parseFields(at path, removed []string, updates jsonObject, depth int) error {
	slices.Sort(removed)
	for _, name := range slices.Compact(removed) {
		field, _, err := p.parseFieldName(at, name)
		if err != nil {
			return err
		}
		p.removals = append(p.removals, removal{path: field, mustExist: true})
	}
	slices.SortFunc(updates, func(a, b jsonMember) int { return strings.Compare(a.name, b.name) })
	for i, m := range updates {
		field, k, err := p.parseFieldName(at, m.name)
		if err != nil {
			return err
		}
		if i > 0 && m.name == updates[i-1].name {
			return invalidOperation(Map, "the field %s is updated twice", quote(m.name))
		}
		if err := p.parseItem(field, k, m.value, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// parseFieldName returns the path and kind of a field of the map at a path. The name ends with an underscore and the kind.
func (p *parser) parseFieldName(at path, name string) (path, kind, error) {
	cut := strings.LastIndexByte(name, '_')
	k, known := fieldKinds[name[cut+1:]]
	if cut < 0 || !known || strings.ContainsAny(name, "\r\n") {
		return nil, 0, newError(ErrInvalid, "Invalid map field name %s: a name must end with _counter, _set, _register, _flag or _map, "+
			"and must not contain a line break", quote(name))
	}
	if err := p.reservePath(len(at) + cut + 1); err != nil {
		return nil, 0, err
	}
	return at.withField(name[:cut], k), k, nil
}
