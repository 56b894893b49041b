package props

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// AdoptingInherited decides what a client means by giving a bucket the value of a deferred property
// that the bucket inherits from its type. The bucket usually adopts the value as its own, so that the
// value outlasts a change of the type. The warning says whether the bucket does so, because the client
// may expect either result. In two cases, released programs rely on the value being ignored:
//
//   - The request also repeats an ordinary property, as when a program sends back all that it has
//     read. An index that is later dropped from the type must not stay on such a bucket.
//   - Space for properties is scarce. A program may send the same value for any number of buckets,
//     and the copies must not make its requests, or those of others, fail with [ErrFull].
func (c Change) AdoptingInherited(s *Set) (_ Change, warning string) {
	if c.key.isType() {
		return c, ""
	}

	// A new value must be stored even if the type gets the same value before c is applied.
	newNames := slices.Collect(maps.Keys(c.withoutRepeatedTwins(s).deferred))
	c = c.withoutDeferring(newNames)

	var inherited []string
	for _, name := range slices.Sorted(maps.Keys(c.deferred)) {
		if c.repeatsInherited(s, name) {
			inherited = append(inherited, name)
		}
	}
	if len(inherited) == 0 {
		return c, ""
	}

	var reason string
	switch {
	case clientLimits.isHalfUsedBy(s):
		reason = "half of the cluster's space for properties is in use; repeat the request after you change the type"
	case c.repeatsOrdinaryProperty(s):
		reason = "the request also repeats other properties; omit those to give the bucket its own setting"
	default:
		warning = fmt.Sprintf("The bucket now has its own copy of %s, which stays if its type changes; "+
			"make later changes on the bucket too.", joinNames(inherited))
		return c.withoutDeferring(inherited), warning
	}
	return c, fmt.Sprintf("The bucket still inherits %s from its type, because %s.", joinNames(inherited), reason)
}

// joinNames lists one or more names as in "a, b and c".
func joinNames(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// repeatsInherited reports whether c repeats the visible value of a deferred property, and the
// bucket has that value in effect only through its type.
func (c Change) repeatsInherited(s *Set, name string) bool {
	hidden := hiddenTwins[name]
	given := c.values[hidden]
	if given == nil || s.ownValue(c.key, hidden) != nil {
		return false
	}

	isInherited := bytes.Equal(given, s.ownValue(typeKey(c.key.typ), hidden))
	return isInherited && bytes.Equal(c.values[name], s.JSON(c.key.typ, c.key.bucket)[name])
}

// repeatsOrdinaryProperty reports whether c repeats the visible value of a property that is not deferred.
func (c Change) repeatsOrdinaryProperty(s *Set) bool {
	for name, shown := range s.JSON(c.key.typ, c.key.bucket) {
		if !slices.Contains(deferredNames, name) && bytes.Equal(c.values[name], shown) {
			return true
		}
	}
	return false
}

// withoutDeferring returns a copy of c that stores the valid values of the named properties, even if
// they repeat the visible values.
func (c Change) withoutDeferring(names []string) Change {
	c.deferred = maps.Clone(c.deferred)
	maps.DeleteFunc(c.deferred, func(name, problem string) bool {
		return problem == "" && slices.Contains(names, name)
	})
	return c
}

// HasOwnIndex reports whether a bucket declares an index itself, whether or not its type does too.
func (s *Set) HasOwnIndex(typ, bucket, field string) bool {
	var fields map[string]json.RawMessage
	own := s.ownValue(newKey(typ, bucket), indexesInForce)
	hasDeclarations := json.Unmarshal(own, &fields) == nil
	return hasDeclarations && fields[field] != nil
}

// ownValue returns the effective value that a bucket or type has set itself, or nil.
func (s *Set) ownValue(k bucketKey, name string) json.RawMessage {
	e := s.entry(k)
	if e == nil {
		return nil
	}
	return maps.Collect(e.effectiveValues)[name]
}

func (l limits) isHalfUsedBy(s *Set) bool {
	return s.customBuckets >= l.buckets/2 || s.bytes >= l.totalBytes/2
}
