package props

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"cartwheel/internal/model/crdt"
)

// parser validates and decodes the values of one type of property.
type parser[T any] struct {
	normalize normalizer
	// decode converts a value that normalize has returned. A JSON string arrives without its quotes.
	decode func(text string) (T, bool)
}

// normalizer validates a decoded JSON value, in which numbers are json.Number. It returns the
// canonical JSON to store, or nil to reset the property to its default. If the value is invalid,
// problem is the error code for the client.
type normalizer func(v any) (stored json.RawMessage, problem string)

// These are the error codes for invalid values. They match Riak's codes where Riak has one.
const (
	notBoolean   = "not_boolean"
	notInteger   = "not_integer"
	notReplicas  = "more_than_64"
	notQuorum    = "not_valid_quorum"
	notSync      = "not_valid_sync_param"
	notRepair    = "not_valid_read_repair"
	notResolve   = "not_valid_resolve"
	notTTL       = "not_seconds_or_duration"
	notAvailable = "not_supported"
	notSettable  = "cannot_be_set"
	nestedTooFar = "nested_too_deep"

	notDataType       = "not_valid_datatype"
	notChangeable     = "cannot_be_changed"
	notWithDataType   = "conflicts_with_datatype"
	notWithConsistent = "conflicts_with_consistent"
	notPrecision      = "not_between_4_and_16"
	notRaisable       = "cannot_be_raised"
)

var (
	// anyJSON accepts any JSON value that is nested at most maxDepth levels deep.
	anyJSON = parser[string]{normalizeAny, decodeText}

	// boolean accepts true and false, also as strings, and integers. A positive integer means true.
	boolean = parser[bool]{normalizeBool, decodeBool}

	// onlyFalse is like boolean, but rejects true. It is for switches of unsupported features.
	onlyFalse = parser[bool]{normalizeFalse, decodeBool}

	// duration accepts a number of seconds or a duration string, as described at ParseTTL.
	duration = parser[time.Duration]{normalizeTTL, ParseTTL}

	// readRepairMode accepts "before" and "after", and decodes "before" as true.
	readRepairMode = parser[bool]{
		oneOf(notRepair, "before", "after").normalize,
		func(text string) (bool, bool) { return text == "before", true },
	}

	// resolveMode accepts the name of a Resolve strategy.
	resolveMode = parser[Resolve]{oneOf(notResolve, resolveNames[:]...).normalize, ParseResolve}

	// emptyList accepts only []. It is for commit hooks, which are not supported.
	emptyList = parser[string]{normalizeEmptyList, decodeText}

	// dataType accepts the name of a data type. It rejects "default", because a data type cannot be removed.
	dataType = parser[crdt.Type]{normalizeDataType, crdt.ParseType}

	// erlangFunction is like anyJSON, but orders the fields of {"mod": ..., "fun": ...}.
	erlangFunction = parser[string]{normalizeErlangFunction, decodeText}
)

// positiveInt returns a parser that accepts the integers from 1 to limit.
func positiveInt(limit int) parser[int] {
	normalize := func(v any) (json.RawMessage, string) {
		n, ok := asInteger(v)
		switch {
		case !ok || n < 1:
			return nil, notInteger
		case n > limit:
			return nil, notReplicas
		}
		return json.RawMessage(strconv.Itoa(n)), ""
	}
	return parser[int]{normalize, func(text string) (int, bool) {
		n, err := strconv.Atoi(text)
		return n, err == nil
	}}
}

// quorumAtLeast returns a parser that accepts integers of at least lowest, and the strings "one",
// "quorum", "all", "default" and moreWords.
func quorumAtLeast(lowest int, moreWords ...string) parser[Quorum] {
	symbolic := oneOf(notQuorum, append([]string{"one", "quorum", "all"}, moreWords...)...)
	return parser[Quorum]{func(v any) (json.RawMessage, string) {
		if n, ok := asInteger(v); ok && n >= lowest {
			return json.RawMessage(strconv.Itoa(n)), ""
		}
		return symbolic.normalize(v)
	}, ParseQuorum}
}

// zonedQuorumAtLeast is like quorumAtLeast, but also accepts the quorums with zones. An older node treats those as unset.
func zonedQuorumAtLeast(lowest int) parser[Quorum] {
	return quorumAtLeast(lowest, "local_quorum", "each_quorum")
}

// oneOf returns a parser that accepts the given strings, and "default" to reset the property. It
// rejects any other value with the error code problem.
func oneOf(problem string, choices ...string) parser[string] {
	return parser[string]{func(v any) (json.RawMessage, string) {
		if v == "default" {
			return nil, ""
		}
		if s, ok := v.(string); ok && slices.Contains(choices, s) {
			return json.RawMessage(strconv.Quote(s)), ""
		}
		return nil, problem
	}, decodeText}
}

// decodeText is the decoder of string properties. It returns text unchanged and never fails.
func decodeText(text string) (string, bool) { return text, true }

// decodeBool is the decoder of Boolean properties. It treats any text except "true" as false, and
// never fails.
func decodeBool(text string) (value, ok bool) { return text == "true", true }

// maxDepth limits the nesting of a free property's value. JSON decoders have their own limits, which
// are 10,000 levels in encoding/json and a few dozen in some others. A value just below such a limit
// would exceed it inside the properties document, and then no node could read that document.
const maxDepth = 32

// normalizeAny accepts any value that is nested at most maxDepth levels deep.
func normalizeAny(v any) (stored json.RawMessage, problem string) {
	if exceedsDepth(v, maxDepth) {
		return nil, nestedTooFar
	}
	return mustMarshal(v), ""
}

// normalizeErlangFunction is like normalizeAny, but encodes a function reference with "mod" before
// "fun", because Riak's Erlang client understands only that order.
func normalizeErlangFunction(v any) (stored json.RawMessage, problem string) {
	m, ok := v.(map[string]any)
	if !ok || len(m) != 2 || m["mod"] == nil || m["fun"] == nil || exceedsDepth(v, 1) {
		return normalizeAny(v)
	}
	return fmt.Appendf(nil, `{"mod":%s,"fun":%s}`, mustMarshal(m["mod"]), mustMarshal(m["fun"])), ""
}

// normalizeBool accepts true and false, also as strings, and integers. A positive integer means true.
func normalizeBool(v any) (stored json.RawMessage, problem string) {
	n, isNumber := asInteger(v)
	switch {
	case v == true || v == "true" || isNumber && n > 0:
		return json.RawMessage("true"), ""
	case v == false || v == "false" || isNumber:
		return json.RawMessage("false"), ""
	}
	return nil, notBoolean
}

// normalizeFalse is like normalizeBool, but rejects true as not supported.
func normalizeFalse(v any) (stored json.RawMessage, problem string) {
	if stored, problem = normalizeBool(v); string(stored) == "true" {
		return nil, notAvailable
	}
	return stored, problem
}

// normalizeDataType accepts the name of a data type.
func normalizeDataType(v any) (stored json.RawMessage, problem string) {
	name, _ := v.(string)
	if _, ok := crdt.ParseType(name); !ok {
		return nil, notDataType
	}
	return mustMarshal(name), ""
}

// normalizeEmptyList accepts [] and rejects any other value as not supported.
func normalizeEmptyList(v any) (stored json.RawMessage, problem string) {
	if list, ok := v.([]any); ok && len(list) == 0 {
		return json.RawMessage("[]"), ""
	}
	return nil, notAvailable
}

// exceedsDepth reports whether the arrays and objects in v are nested more than limit levels deep.
func exceedsDepth(v any, limit int) bool {
	childExceeds := func(child any) bool { return exceedsDepth(child, limit-1) }
	switch v := v.(type) {
	case []any:
		return limit == 0 || slices.ContainsFunc(v, childExceeds)
	case map[string]any:
		return limit == 0 || slices.ContainsFunc(slices.Collect(maps.Values(v)), childExceeds)
	}
	return false
}

// asInteger returns v as an int if v is a JSON number without a fraction or exponent that fits in an
// int32. No property needs a larger range.
func asInteger(v any) (int, bool) {
	number, ok := v.(json.Number)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseInt(number.String(), 10, 32)
	return int(n), err == nil
}

// mustMarshal encodes v as JSON and panics on an error. Callers pass only values that can always be
// encoded, such as the output of a JSON decoder.
func mustMarshal(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		panic("props: encode: " + err.Error())
	}
	return b
}
