package props

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"cartwheel/internal/base/typo"
)

// ignoredIfConsistent lists the properties that have no effect in a consistent bucket type.
var ignoredIfConsistent = []string{"r", "w", "rw", "dw", "pr", "pw", "node_confirms", "sloppy_quorum", "notfound_ok", "basic_quorum",
	"read_repair", "allow_mult", "last_write_wins", "resolve"}

//lint:ignore ST1005 The cause follows the colon.
var errStrictForm = errors.New(`the body must be a JSON object such as {"n":3,"w":2}:`)

// StrictBody converts a document that may lack the wrapper "props", and may use the names N, R and W, into a body for
// [ParseChange] or [ParseTypeChange]. It rejects a property that would have no effect, unless the property repeats its value in
// current, because programs send back what they have read.
func StrictBody(body []byte, current map[string]json.RawMessage) ([]byte, error) {
	var given map[string]json.RawMessage
	if !utf8.Valid(body) || json.Unmarshal(bytes.TrimPrefix(body, []byte("\ufeff")), &given) != nil || given == nil {
		_, err := parseBody(body, errStrictForm)
		return nil, err
	}
	if given["props"] != nil {
		if len(given) > 1 {
			return nil, errors.New(`the body has fields beside "props"; put all properties inside "props", or omit that wrapper`)
		}
		var err error
		if given, err = parseBody(body, errStrictForm); err != nil {
			return nil, err
		}
	}
	isConsistent := unquote(current[consistentName]) == "true" || unquote(given[consistentName]) == "true"
	isHLL := unquote(current[dataTypeName]) == "hll" || unquote(given[dataTypeName]) == "hll"
	hasDataType := current[dataTypeName] != nil || given[dataTypeName] != nil
	converted := map[string]json.RawMessage{}
	for _, spelling := range slices.Sorted(maps.Keys(given)) {
		name, value := strings.ToLower(spelling), given[spelling]
		if name == "n" {
			name = nValName
		}
		switch {
		case converted[name] != nil:
			return nil, fmt.Errorf("the property %s is given more than once", name)
		case name == maxValueName && hasDataType && isNewValueLimit(value, current[name]):
			return nil, errors.New("the property max_value_bytes has no effect on a data type, whose limit is always 1 MiB")
		case hasEffect(name) && !(isConsistent && slices.Contains(ignoredIfConsistent, name)), name == precisionName && isHLL:
			converted[name] = value
		case isSameJSON(value, current[spelling]):
		case isIndexRegister(name): // A node of the PreviousRelease has shown it.
		case name == precisionName:
			return nil, errors.New("the property hll_precision applies only to the data type hll")
		case hasEffect(name):
			return nil, fmt.Errorf("the property %s has no effect in a consistent bucket type, whose requests are all linearizable", name)
		default:
			return nil, unknownPropertyError(spelling)
		}
	}
	return mustMarshal(map[string]any{"props": converted}), nil
}

// RemoveRiakOnly removes the properties from shown that exist only because Riak's clients expect them.
func RemoveRiakOnly(shown map[string]json.RawMessage) {
	maps.DeleteFunc(shown, func(name string, _ json.RawMessage) bool { return schema[name].flags == noEffect && !hasEffect(name) })
}

// hasEffect reports whether a client changes anything by setting the named property.
func hasEffect(name string) bool {
	def, known := schema[name]
	return known && def.flags&(derived|noEffect) == 0 && !isHidden(name) || hiddenTwins[name] != "" || name == dwFollowsWName
}

func isSameJSON(a, b json.RawMessage) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

func unknownPropertyError(name string) error {
	names := slices.AppendSeq(slices.Collect(maps.Keys(hiddenTwins)), maps.Keys(schema))
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !hasEffect(name) || name == dwFollowsWName })
	if meant := cmp.Or(Synonym(name), typo.Closest(name, names)); meant != "" {
		return fmt.Errorf("%.60q is not a property that can be set; did you mean %s?", name, meant)
	}
	return fmt.Errorf("%.60q is not a property that can be set; the properties are %s", name, strings.Join(names, ", "))
}

// quorumProperties names the properties whose value is a Quorum.
var quorumProperties = [...]string{"r", "w", "rw", "dw", "pr", "pw", "node_confirms"}

// UnreachableQuorum returns a message if applying c to s would make a quorum larger than n_val, and otherwise "".
func (c Change) UnreachableQuorum(s *Set) string {
	n := s.countOf(c.valueAfter(s, nValName).(int))
	for _, name := range quorumProperties {
		if q, _ := c.valueAfter(s, name).(Quorum); int(q) > n && (c.values[name] != nil || c.values[nValName] != nil) {
			return fmt.Sprintf("the quorum %s=%d would be larger than the number of replicas (n=%d), so requests would fail", name, q, n)
		}
	}
	return ""
}

// validValues says what a property needs instead of a value that has one of these error codes.
var validValues = map[string]string{
	"not_boolean":           "true or false",
	"not_integer":           "a positive integer",
	"not_valid_quorum":      `a number of replicas, "one", "quorum" or "all"`,
	"not_valid_datatype":    `"counter", "set", "gset", "map" or "hll"`,
	"not_valid_read_repair": `"before" or "after"`,
	"not_valid_resolve":     `"siblings", "lww", "union", "max" or "json_merge"`,
	notTTL:                  `a number of seconds, a duration such as "30m" or "7d", or 0 to remove the ttl`,
	"not_between_4_and_16":  "an integer from 4 to 16",
	"cannot_be_set":         "set when a bucket type is created, with PUT /v1/types/TYPE/props",
}

// Explain describes the invalid properties in words.
func (e *InvalidError) Explain() string {
	var problems []string
	for _, name := range slices.Sorted(maps.Keys(e.Messages)) {
		code := e.Messages[name]
		switch {
		case validValues[code] != "":
			problems = append(problems, "the property "+name+" must be "+validValues[code])
		case strings.Contains(code, " "):
			problems = append(problems, "the property "+name+" is invalid: "+code)
		default:
			problems = append(problems, "the property "+name+" is invalid: "+strings.ReplaceAll(code, "_", " "))
		}
	}
	return strings.Join(problems, "; ")
}
