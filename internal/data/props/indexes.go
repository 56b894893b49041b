package props

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cartwheel/internal/data/index/terms"
)

// Each index has a register of its own, so that concurrent changes of different indexes all take effect. The property "indexes"
// and its hidden twin are a summary of those registers, which every merge brings up to date. All other code reads the summary.
//
// The PreviousRelease knows only "indexes", and so does stored data of that release and of earlier ones. A value of "indexes" that
// is not a summary therefore replaces the registers that are not newer. The value null removes all indexes in the same way.
const (
	indexPrefix = hiddenPrefix + "index:"
	summaryNode = "indexes" // takes the place of the node in the stamp of a summary
)

func isIndexRegister(name string) bool { return strings.HasPrefix(name, indexPrefix) }

// indexDeclarations accepts what [terms.Declarations] accepts, and omits the removals. Both "default" and null reset the property.
var indexDeclarations = parser[string]{func(v any) (json.RawMessage, string) {
	if v == nil || v == "default" {
		return nil, ""
	}
	declarations, err := terms.Declarations(v)
	if err != nil {
		return nil, err.Error()
	}
	return terms.EncodeDeclarations(declarations), ""
}, decodeText}

// splitIndexes returns the members of a value of "indexes" by their names in lower case. A member that is null has the value nil.
// The result is empty unless the value is an object.
func splitIndexes(value json.RawMessage) map[string]json.RawMessage {
	var given map[string]json.RawMessage
	if json.Unmarshal(value, &given) != nil {
		return nil
	}

	byField := make(map[string]json.RawMessage, len(given))
	for name, declaration := range given {
		if string(declaration) == "null" {
			declaration = nil
		}
		byField[strings.ToLower(name)] = declaration
	}
	return byField
}

// declaredIndexes returns the declarations that "indexes" puts into effect in s, by field.
func (s state) declaredIndexes() map[string]json.RawMessage {
	twin := s.props[indexesInForce]
	if twin.stamp != s.props[indexesName].stamp {
		return nil
	}
	return splitIndexes(twin.value)
}

// indexRegisters returns the registers of the indexes in s, after any replacement through "indexes".
func (s state) indexRegisters() map[string]register {
	registers := map[string]register{}
	for name, r := range s.props {
		if isIndexRegister(name) {
			registers[name] = r
		}
	}

	whole, isSet := s.props[indexesName]
	if !isSet || whole.node == summaryNode {
		return registers
	}

	// All nodes derive the same stamp, which precedes that of any later change.
	justAfter := stamp{whole.time, whole.node + "+"}
	for name, r := range registers {
		if r.stamp.compare(whole.stamp) <= 0 {
			registers[name] = register{stamp: justAfter}
		}
	}
	for field, declaration := range s.declaredIndexes() {
		if name := indexPrefix + field; registers[name].stamp.compare(justAfter) <= 0 {
			registers[name] = register{justAfter, declaration}
		}
	}
	return registers
}

// hasIndexRegisters reports whether the indexes of s are kept in registers, and not only in "indexes".
func (s state) hasIndexRegisters() bool {
	for name := range s.props {
		if isIndexRegister(name) {
			return true
		}
	}
	return s.props[indexesName].node == summaryNode
}

// withIndexSummary returns s with a summary that agrees with its registers. Nodes with the same state compute the same result.
func (s state) withIndexSummary() state {
	if !s.hasIndexRegisters() {
		return s
	}

	old := s.props[indexesName]
	registers := s.indexRegisters()
	summary := summarizeIndexes(registers)
	isCurrent := old.node == summaryNode && bytes.Equal(old.value, summary)
	if isCurrent {
		return s
	}

	latest := max(old.time, state{props: registers}.latestTime())
	updated := register{stamp{min(latest+1, maxTime), summaryNode}, summary}
	registers[indexesName], registers[indexesInForce] = updated, updated
	s, _ = s.merge(state{props: registers})
	return s
}

// summarizeIndexes returns the value of "indexes" for the given registers, or nil if they declare nothing.
func summarizeIndexes(registers map[string]register) json.RawMessage {
	declared := map[string]json.RawMessage{}
	for name, r := range registers {
		if r.value != nil {
			declared[strings.TrimPrefix(name, indexPrefix)] = r.value
		}
	}

	if len(declared) == 0 {
		return nil
	}
	return mustMarshal(declared)
}

// ownIndexes returns the declarations of a bucket or type, without the inherited ones.
func (s *Set) ownIndexes(k bucketKey) map[string]json.RawMessage {
	return splitIndexes(s.ownValue(k, indexesInForce))
}

// HasOwnIndex reports whether a bucket declares an index itself, whether or not its type does too.
func (s *Set) HasOwnIndex(typ, bucket, field string) bool {
	return s.ownIndexes(newKey(typ, bucket))[field] != nil
}

// indexChanges returns the declarations that c stores by field, with nil for each index that it removes.
func (c Change) indexChanges() map[string]json.RawMessage {
	if c.values[indexesInForce] == nil {
		return nil
	}

	changes := splitIndexes(c.values[indexesName])
	maps.Copy(changes, splitIndexes(c.values[indexesInForce])) // The twin has the canonical form.
	return changes
}

// checkIndexes returns why the indexes of c cannot be applied to s, or "".
func (c Change) checkIndexes(s *Set) (problem string) {
	if problem := c.findIndexSlip(s); problem != "" {
		return problem
	}

	changes := c.withoutRepeatedTwins(s).indexChanges()
	if len(changes) == 0 {
		return ""
	}

	isWithoutEffect := s.ownValue(c.key, indexesName) != nil && s.ownValue(c.key, indexesInForce) == nil
	if isWithoutEffect {
		return "an older version has stored a value without effect, which this change would replace; set the property to null first"
	}

	own, inherited := s.ownIndexes(c.key), s.ownIndexes(typeKey(c.key.typ))
	count := len(own)
	for _, field := range slices.Sorted(maps.Keys(changes)) {
		isRemoved, isOwn := changes[field] == nil, own[field] != nil
		switch {
		case isRemoved && isOwn:
			count--
		case isRemoved && inherited[field] != nil:
			return fmt.Sprintf("the bucket inherits the index %s; remove that index from the %v", field, typeKey(c.key.typ))
		case !isRemoved && !isOwn:
			count++
		}
	}

	// Concurrent declarations can exceed the limit, and so can a backup of them.
	if count > terms.MaxDeclarations && count > len(own) && !c.isRestored {
		return fmt.Sprintf("there would be %d indexes, but the limit is %d; remove an index by setting it to null", count, terms.MaxDeclarations)
	}
	return ""
}

// withIndexRegisters returns the state of c with the given stamp, in which registers replace the declarations that c names.
// old is the state to which c is applied.
func (c Change) withIndexRegisters(old state, at stamp) state {
	delta := c.toState(at)
	if _, changesIndexes := c.values[indexesInForce]; !changesIndexes {
		return delta
	}

	// The delta has all registers, because a node that lacks some of them would compute an incomplete summary.
	registers := old.indexRegisters()
	for field, declaration := range c.indexChanges() {
		if name := indexPrefix + field; declaration != nil || registers[name].value != nil {
			registers[name] = register{at, declaration}
		}
	}
	if removesAll := c.values[indexesInForce] == nil; !removesAll {
		delete(delta.props, indexesName)
		delete(delta.props, indexesInForce)
	}
	maps.Copy(delta.props, registers)
	return delta
}
