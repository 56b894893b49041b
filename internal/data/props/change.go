package props

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ErrForm means that the body of a change is no properties object. Its text is the answer that
// clients expect. An error that wraps it says in a further line what is wrong.
var ErrForm = errors.New("bucket PUT must be a JSON object of the form:\n" +
	"{\"props\":{...bucket properties...}}")

// ErrTypeForm is ErrForm for a change of a bucket type.
var ErrTypeForm = errors.New("bucket type PUT must be a JSON object of the form:\n" +
	"{\"props\":{...bucket properties...}}")

// ErrTypeName means that a bucket type cannot have this name. Its text says which names are
// possible.
var ErrTypeName = errors.New("the name of a bucket type must be 1 to 255 bytes of printable UTF-8, must not contain a slash, " +
	`and must not be "." or ".."`)

// ErrDefaultType means that the properties of the type "default" were to be changed.
var ErrDefaultType = errors.New(`the properties of the bucket type "default" are the cluster's defaults and cannot be changed; ` +
	"set properties on individual buckets, or create a new bucket type")

// ErrTooLarge means that a change, or the bucket after it, exceeds the limit per bucket.
var ErrTooLarge = errors.New("the bucket properties are too large")

// ErrFull means that the whole document has no room for the change. Resetting buckets that need no
// properties of their own makes room.
var ErrFull = errors.New("the cluster's limit for bucket properties is reached")

// InvalidError lists the properties with refused values.
type InvalidError struct {
	Messages map[string]string // property -> what is wrong, such as not_boolean
}

// Error names the properties in order.
func (e *InvalidError) Error() string {
	var b strings.Builder
	b.WriteString("props: invalid")
	for _, name := range slices.Sorted(maps.Keys(e.Messages)) {
		b.WriteString(" " + strconv.Quote(name) + ": " + e.Messages[name])
	}
	return b.String()
}

// Change is a checked change of one bucket or bucket type that is not applied yet: values for some
// properties, or the reset of all. It is an immutable value.
type Change struct {
	key    bucketKey
	reset  bool
	values map[string]json.RawMessage // a nil value resets the property
	// outlived says that values are to be restored which may live longer than the ttl.
	outlived bool
	// echoesUnsetDW says that dw is reset only because the client has sent dw_follows_w=true with dw=quorum.
	echoesUnsetDW bool
}

// ParseChange checks the body of a client's change of a bucket, whose name is not empty:
// {"props":{...}}. Its error wraps ErrForm or ErrTooLarge, or is an *InvalidError that names every
// refused property. A change may be empty.
func ParseChange(typ, bucket string, body []byte) (Change, error) {
	return parseChange(newKey(typ, bucket), body, ErrForm)
}

// ParseTypeChange checks the body of a client's change of a bucket type. The change makes the type
// if there is none of this name, also if the body has no properties. It returns ErrTypeName,
// ErrDefaultType, ErrTypeForm, or the errors of ParseChange.
func ParseTypeChange(typ string, body []byte) (Change, error) {
	switch {
	case typ == defaultType:
		return Change{}, ErrDefaultType
	case !validTypeName(typ):
		return Change{}, ErrTypeName
	}
	c, err := parseChange(typeKey(typ), body, ErrTypeForm)
	if err != nil {
		return Change{}, err
	}
	c.values[activeName] = json.RawMessage("true")
	return c, nil
}

func parseChange(key bucketKey, body []byte, form error) (Change, error) {
	if len(body) > maxBucketBytes {
		return Change{}, fmt.Errorf("%w: %d bytes, but the limit is %d", ErrTooLarge, len(body), maxBucketBytes)
	}
	given, err := parseBody(body, form)
	if err != nil {
		return Change{}, err
	}
	c := Change{key: key, values: make(map[string]json.RawMessage, len(given))}
	invalid := make(map[string]string)
	for name, raw := range given {
		if !schema[name].flags.isSettable() || isHidden(name) {
			continue
		}
		normalize := normalizerFor(name)
		if name == ttlName {
			normalize = duration.normalize
		}
		stored, problem := normalizeRaw(normalize, raw)
		if problem != "" {
			invalid[name] = problem
		}
		c.values[name] = stored
	}
	if ttl, changed := c.values[ttlName]; changed {
		c.values[ttlInForce] = ttl
	}
	if raw, ok := given[dwFollowsWName]; ok {
		if problem := c.applyDWFollowsW(raw); problem != "" {
			invalid[dwFollowsWName] = problem
		}
	}
	if len(invalid) > 0 {
		return Change{}, &InvalidError{Messages: invalid}
	}
	return c, nil
}

// normalizeRaw is normalize for a value that is valid JSON.
func normalizeRaw(normalize normalizer, raw []byte) (stored json.RawMessage, problem string) {
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		panic("props: internal error: a validated property is not valid JSON: " + err.Error())
	}
	return normalize(v)
}

// ResetChange returns the change that resets all properties of a bucket, whose name is not empty,
// to those of its type, or to the defaults.
func ResetChange(typ, bucket string) Change {
	return Change{key: newKey(typ, bucket), reset: true}
}

// NeedsEmptyBucket reports whether c changes the value in s of a property, such as n_val, that may
// change only while the bucket is empty. If so, it returns the name of the first such property, and
// the caller must check that the bucket, or every bucket of the type, is empty.
func (c Change) NeedsEmptyBucket(s *Set) (property string, needed bool) {
	before := s.Bucket(c.key.typ, c.key.bucket)
	for _, name := range propertyNames(flags.needsEmptyBucket) {
		if c.valueAfter(s, name) != schema[name].get(before) {
			return name, true
		}
	}
	return "", false
}

// valueAfter returns the typed value that the named property would have if c were applied to s. The
// property must be part of Properties.
func (c Change) valueAfter(s *Set, name string) any {
	after := s.Bucket(c.key.typ, c.key.bucket)
	switch value, given := c.values[name]; {
	case c.reset, given && value == nil:
		after = s.parent(c.key)
	case given:
		after.setValue(name, value)
	}
	return schema[name].get(after)
}

// compare orders changes as a document orders their buckets.
func (c Change) compare(o Change) int { return c.key.compare(o.key) }

// stamped returns the delta of the change: a document with only the changed registers.
func (c Change) stamped(at stamp) state {
	if c.reset {
		return state{reset: at}
	}
	s := state{props: make(map[string]register, len(c.values))}
	for name, value := range c.values {
		s.props[name] = register{at, value}
	}
	return s
}
