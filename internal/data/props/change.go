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

	"cartwheel/internal/base/sender"
)

// ErrForm means that a request body is not a properties object. Clients expect this exact text in
// the response. An error that wraps ErrForm adds a line that describes the mistake.
var ErrForm = errors.New("bucket PUT must be a JSON object of the form:\n" +
	"{\"props\":{...bucket properties...}}")

// ErrTypeForm is like ErrForm, but for a change of a bucket type.
var ErrTypeForm = errors.New("bucket type PUT must be a JSON object of the form:\n" +
	"{\"props\":{...bucket properties...}}")

// ErrTypeName means that a name is not valid for a bucket type.
var ErrTypeName = errors.New("the name of a bucket type must be 1 to 255 bytes of printable UTF-8, must not contain a slash, " +
	`and must not be "." or ".."`)

// ErrDefaultType means that a client tried to change the properties of the type "default".
var ErrDefaultType = errors.New(`the properties of the bucket type "default" are the cluster's defaults and cannot be changed; ` +
	"set properties on individual buckets, or create a new bucket type")

// ErrTooLarge means that a change, or the resulting properties, would exceed the size limit per
// bucket.
var ErrTooLarge = errors.New("the bucket properties are too large")

// ErrFull means that a change would exceed a cluster-wide limit on properties. Resetting buckets
// that do not need their own properties frees space.
var ErrFull = errors.New("the cluster's limit for bucket properties is reached")

// ErrUnconfirmed means that a change is saved and will reach all members, but that some members may still use the old properties.
var ErrUnconfirmed = errors.New("the change is saved, but is not in force everywhere")

// ErrNeedsAllMembers means that a change was not saved, because a member did not respond.
var ErrNeedsAllMembers = errors.New("the properties were not changed")

// InvalidError lists the properties whose values were rejected.
type InvalidError struct {
	Messages map[string]string // error code by property name, such as not_boolean
}

func (e *InvalidError) Error() string {
	var b strings.Builder
	b.WriteString("props: invalid")
	for _, name := range slices.Sorted(maps.Keys(e.Messages)) {
		b.WriteString(" " + strconv.Quote(name) + ": " + e.Messages[name])
	}
	return b.String()
}

// Change is a validated change of one bucket or bucket type that has not been applied yet. It
// either sets some properties or resets all of them. A Change is immutable.
type Change struct {
	key    bucketKey
	reset  bool
	values map[string]json.RawMessage // a nil value resets the property
	// mayOutliveTTL is set for a restore whose objects may live longer than the ttl. Such a change
	// must not set TTLEver.
	mayOutliveTTL bool
	isRestored    bool // the change comes from a backup
	// echoesUnsetDW says that dw is reset only because the client has sent dw_follows_w=true with dw=quorum.
	echoesUnsetDW bool
	// deferred has an entry for each property that is ignored if it repeats the current value (see hidden.go). The entry
	// is the error code that applies otherwise, or "" if the value is valid.
	deferred map[string]string
	sender   sender.Sender // may be nil
}

// From returns a change that fails with [sender.ErrLeft] if s has left when the change gets its timestamp.
func (c Change) From(s sender.Sender) Change {
	c.sender = s
	return c
}

func (c Change) isAbandoned() bool { return sender.HasLeft(c.sender) }

// ParseChange validates a client's request body, of the form {"props":{...}}, as a change of a
// bucket. The bucket name must not be empty, but the change may be. The error wraps ErrForm or
// ErrTooLarge, or is an *InvalidError that lists every rejected property.
func ParseChange(typ, bucket string, body []byte) (Change, error) {
	return parseChange(newKey(typ, bucket), body, ErrForm, replicaCount)
}

// ParseTypeChange is like ParseChange, but for a bucket type. The change creates the type if it
// does not exist, even if the body has no properties. The error can also be ErrTypeName or
// ErrDefaultType, and wraps ErrTypeForm instead of ErrForm.
func ParseTypeChange(typ string, body []byte) (Change, error) {
	return parseTypeChange(typ, body, replicaCount)
}

// ParseForwardedTypeChange is like ParseTypeChange for a change from another node, which has applied [Change.WithStoredNVal].
func ParseForwardedTypeChange(typ string, body []byte) (Change, error) {
	return parseTypeChange(typ, body, storedNVal)
}

func parseTypeChange(typ string, body []byte, nVal parser[int]) (Change, error) {
	switch {
	case typ == defaultType:
		return Change{}, ErrDefaultType
	case !validTypeName(typ):
		return Change{}, ErrTypeName
	}
	c, err := parseChange(typeKey(typ), body, ErrTypeForm, nVal)
	if err != nil {
		return Change{}, err
	}
	c.values[activeName] = json.RawMessage("true")
	return c, nil
}

// parseChange validates body as a change of the bucket or type key. It ignores derived and hidden
// properties, and copies a new ttl to the hidden property that takes effect. form is the error to
// wrap if the body is malformed.
func parseChange(key bucketKey, body []byte, form error, nVal parser[int]) (Change, error) {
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
		if name == nValName {
			normalize = nVal.normalize
		}
		if name == ttlName {
			normalize = duration.normalize
		}
		if name == consistentName && key.typ == defaultType { // Other types need Change.Check.
			normalize = onlyFalse.normalize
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
	c.addHiddenTwins()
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

// normalizeRaw decodes raw and passes the value to normalize. It panics if raw is not valid JSON.
func normalizeRaw(normalize normalizer, raw []byte) (stored json.RawMessage, problem string) {
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		panic("props: internal error: a validated property is not valid JSON: " + err.Error())
	}
	return normalize(v)
}

// ResetChange returns a change that resets all properties of a bucket to those of its type, or to
// the defaults. The bucket name must not be empty.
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
		after = s.inheritedProperties(c.key)
	case given:
		after.setValue(name, value)
	}
	return schema[name].get(after)
}

// compare orders changes by bucket type and bucket, which is the order of an encoded document.
func (c Change) compare(o Change) int { return c.key.compare(o.key) }

// toState returns the change as a state that can be merged. The state has only the changed
// registers or the reset, with the stamp at.
func (c Change) toState(at stamp) state {
	if c.reset {
		return state{reset: at}
	}
	s := state{props: make(map[string]register, len(c.values))}
	for name, value := range c.values {
		s.props[name] = register{at, value}
	}
	return s
}
