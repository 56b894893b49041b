package bulk

import (
	"bytes"
	"errors"
	"maps"
	"math/big"
	"slices"

	"cartwheel/client"
)

// maxOperationBytes is the size at which a value is split into several operations. It is half of the
// default limit for a request body.
const maxOperationBytes = 512 << 10

// These errors explain why no operations lead from one value to another.
var (
	errConflict = errors.New("the key already has a counter, register or flag with a different value, so nothing was changed; " +
		"use --replace to overwrite it")
	errCannotShrink = errors.New("the grow-only set has other elements that cannot be removed, so nothing was changed; " +
		"delete the key first to replace it")
	errDifferenceTooLarge = errors.New("the difference between the old and the new value of a counter exceeds 64 bits, so nothing was changed; " +
		"delete the key first to replace it")
)

// planOperations returns the operations that give a key the value want. have is the key's current
// value of the same type, or nil. There are no operations if the key needs no change.
//
// The operations contain only the difference, so a plan that is made again after some of them have
// run repeats nothing. With replace, they also change and remove what differs from want. Without
// replace, they only add, and a counter, register or flag that differs is an error. A sketch is always
// merged.
func planOperations(have, want *client.TypedValue, replace bool) ([]client.Operation, error) {
	return planInOrder(have, want, replace, false)
}

// planInOrder is like planOperations. The removals normally come last, so that an interruption loses nothing. With
// removesFirst, they make room for the new elements.
func planInOrder(have, want *client.TypedValue, replace, removesFirst bool) ([]client.Operation, error) {
	if want.Type == client.TypeHLL {
		if have != nil && bytes.Equal(have.Sketch, want.Sketch) {
			return nil, nil
		}
		return []client.Operation{client.SketchOp{Merge: want.Sketch}}, nil
	}
	from, haveErr := asMap(have)
	to, err := asMap(want)
	if err = errors.Join(haveErr, err); err != nil {
		return nil, err
	}
	// The counters come first. If a first operation is repeated because its outcome is unknown, it has
	// the same request id.
	p := planner{replace: replace}
	p.walk(nil, from, to, p.assignScalars)
	if !removesFirst {
		p.walk(nil, from, to, p.addElements)
	}
	if replace {
		before := p.changes
		if p.walk(nil, from, to, p.removeOthers); want.Type == client.TypeGSet && p.changes > before {
			return nil, errCannotShrink
		}
	}
	if removesFirst {
		p.walk(nil, from, to, p.addElements)
	}
	if p.err != nil {
		return nil, p.err
	}
	var operations []client.Operation
	for _, op := range p.operations {
		operations = append(operations, fromMapOp(want.Type, op))
	}
	return operations, nil
}

// asMap returns a map whose only field has the empty name and the value v. It is empty if v is nil.
// All data types can then be compared like the fields of a map.
func asMap(v *client.TypedValue) (m client.MapValue, err error) {
	switch {
	case v == nil:
	case v.Type == client.TypeCounter:
		m.Counters = map[string]int64{}
		m.Counters[""], err = v.Counter()
	case v.Type == client.TypeMap:
		m.Maps = map[string]client.MapValue{}
		m.Maps[""], err = v.Map()
	default:
		m.Sets = map[string][]string{}
		m.Sets[""], err = v.Set()
	}
	return m, err
}

// fromMapOp converts an operation on the result of asMap into an operation on a value of type t. The
// zero MapOp becomes an operation that changes only the expiry time.
func fromMapOp(t client.DataType, op client.MapOp) client.Operation {
	switch t {
	case client.TypeCounter:
		return client.CounterOp(op.Counters[""])
	case client.TypeMap:
		return op.Maps[""]
	case client.TypeHLL:
		return client.SketchOp{}
	}
	return op.Sets[""]
}

// planner packs changes into operations of about maxOperationBytes. The same values always lead to the
// same operations.
type planner struct {
	replace    bool
	operations []client.MapOp
	size       int // of the last operation
	changes    int
	err        error
}

// walk calls visit for want and for each map in it, with the map that have has at the same path.
func (p *planner) walk(path []string, have, want client.MapValue, visit func(path []string, have, want client.MapValue)) {
	visit(path, have, want)
	for _, name := range sortedNames(want.Maps) {
		p.walk(append(slices.Clip(path), name), have.Maps[name], want.Maps[name], visit)
	}
}

// add lets change modify the operation on the map at path. size is the length of the change in JSON.
func (p *planner) add(path []string, size int, change func(*client.MapOp)) {
	const fieldBytes = 48 // the suffix, the punctuation, and a number or the name of a member
	size += fieldBytes
	for _, name := range path {
		size += encodedSize(name) + fieldBytes
	}
	if len(p.operations) == 0 || p.size+size > maxOperationBytes {
		p.operations, p.size = append(p.operations, client.MapOp{}), 0
	}
	p.size += size
	p.changes++
	changeNested(&p.operations[len(p.operations)-1], path, change)
}

func changeNested(op *client.MapOp, path []string, change func(*client.MapOp)) {
	if len(path) == 0 {
		change(op)
		return
	}
	nested := op.Maps[path[0]]
	changeNested(&nested, path[1:], change)
	setField(&op.Maps, path[0], nested)
}

// assignScalars plans the changes to the counters, registers and flags of one map.
func (p *planner) assignScalars(path []string, have, want client.MapValue) {
	for _, name := range differingFields(p, have.Counters, want.Counters) {
		amount := new(big.Int).Sub(big.NewInt(want.Counters[name]), big.NewInt(have.Counters[name]))
		if !amount.IsInt64() && p.err == nil {
			p.err = errDifferenceTooLarge
		}
		p.add(path, encodedSize(name), func(op *client.MapOp) { setField(&op.Counters, name, amount.Int64()) })
	}
	for _, name := range differingFields(p, have.Registers, want.Registers) {
		text := want.Registers[name]
		p.add(path, encodedSize(name)+encodedSize(text), func(op *client.MapOp) { setField(&op.Registers, name, text) })
	}
	for _, name := range differingFields(p, have.Flags, want.Flags) {
		p.add(path, encodedSize(name), func(op *client.MapOp) { setField(&op.Flags, name, want.Flags[name]) })
	}
}

// differingFields returns the names of the fields of want that have lacks or has with another value.
// The second case is a conflict unless p.replace is set.
func differingFields[T comparable](p *planner, have, want map[string]T) (names []string) {
	for _, name := range sortedNames(want) {
		old, exists := have[name]
		if exists && old == want[name] {
			continue
		}
		if names = append(names, name); exists && !p.replace {
			p.err = errConflict
		}
	}
	return names
}

// addElements plans the missing elements, sets and nested maps of one map.
func (p *planner) addElements(path []string, have, want client.MapValue) {
	for _, name := range sortedNames(want.Sets) {
		old, exists := have.Sets[name]
		if !exists && len(want.Sets[name]) == 0 {
			p.changeSet(path, name, 0, client.SetOp{})
		}
		for _, element := range without(want.Sets[name], old) {
			p.changeSet(path, name, encodedSize(element), client.SetOp{Add: []string{element}})
		}
	}
	for _, name := range sortedNames(want.Maps) {
		if _, exists := have.Maps[name]; !exists && len(fieldNames(want.Maps[name])) == 0 {
			p.add(append(slices.Clip(path), name), 0, func(*client.MapOp) {})
		}
	}
}

// removeOthers plans the removal of the elements and fields of one map that want lacks.
func (p *planner) removeOthers(path []string, have, want client.MapValue) {
	for _, name := range sortedNames(want.Sets) {
		for _, element := range without(have.Sets[name], want.Sets[name]) {
			p.changeSet(path, name, encodedSize(element), client.SetOp{Remove: []string{element}})
		}
	}
	for _, field := range without(fieldNames(have), fieldNames(want)) {
		p.add(path, encodedSize(field), func(op *client.MapOp) { op.Remove = append(op.Remove, field) })
	}
}

// changeSet adds a change of the given size to the operation on a set. The names around the set count
// towards the size only once in each operation.
func (p *planner) changeSet(path []string, name string, size int, change client.SetOp) {
	extend := func(op *client.MapOp) {
		set := op.Sets[name]
		setField(&op.Sets, name, client.SetOp{Add: append(set.Add, change.Add...), Remove: append(set.Remove, change.Remove...)})
	}
	if len(p.operations) == 0 || p.size+size > maxOperationBytes || !hasSet(p.operations[len(p.operations)-1], path, name) {
		p.add(path, encodedSize(name)+size, extend)
		return
	}
	p.size += size
	p.changes++
	changeNested(&p.operations[len(p.operations)-1], path, extend)
}

func hasSet(op client.MapOp, path []string, name string) bool {
	for _, nested := range path {
		op = op.Maps[nested]
	}
	_, ok := op.Sets[name]
	return ok
}

// fieldNames returns the names of the fields of m with their suffixes.
func fieldNames(m client.MapValue) (names []string) {
	for suffix, list := range map[string][]string{
		"_counter": sortedNames(m.Counters), "_set": sortedNames(m.Sets), "_register": sortedNames(m.Registers),
		"_flag": sortedNames(m.Flags), "_map": sortedNames(m.Maps),
	} {
		for _, name := range list {
			names = append(names, name+suffix)
		}
	}
	return names
}

// without returns the distinct strings of list that others lacks, sorted.
func without(list, others []string) []string {
	others = slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(list))), func(s string) bool {
		_, found := slices.BinarySearch(others, s)
		return found
	})
}

func sortedNames[T any](fields map[string]T) []string { return slices.Sorted(maps.Keys(fields)) }

func setField[T any](fields *map[string]T, name string, value T) {
	if *fields == nil {
		*fields = map[string]T{}
	}
	(*fields)[name] = value
}

// encodedSize returns an upper bound for the length of text as a JSON string with a separator.
func encodedSize(text string) int {
	size := len(text) + len(`"",`)
	for _, r := range text {
		if r < ' ' || r == '"' || r == '\\' || r == '\u2028' || r == '\u2029' {
			size += len(`u0000`)
		}
	}
	return size
}
