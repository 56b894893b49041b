package props

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
)

// AdoptingInherited decides what a client means by giving a bucket the value of a deferred property
// that the bucket inherits from its type. The bucket adopts the value as its own, so that the value
// outlasts a change of the type. The exception is a request that also repeats an ordinary property, as
// when a program sends back all that it has read. An index that is later dropped from the type must not
// stay on such a bucket.
func (c Change) AdoptingInherited(s *Set) Change {
	if c.key.isType() {
		return c
	}

	// A new value must be stored even if the type gets the same value before c is applied.
	newNames := slices.Collect(maps.Keys(c.withoutRepeatedTwins(s).deferred))
	c = c.withoutDeferring(newNames)
	if c.repeatsOrdinaryProperty(s) {
		return c
	}

	var inherited []string
	for name := range c.deferred {
		if c.repeatsInherited(s, name) {
			inherited = append(inherited, name)
		}
	}
	return c.withoutDeferring(inherited)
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
		if name != activeName && !slices.Contains(deferredNames, name) && bytes.Equal(c.values[name], shown) {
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

// ownValue returns the effective value that a bucket or type has set itself, or nil.
func (s *Set) ownValue(k bucketKey, name string) json.RawMessage {
	e := s.entry(k)
	if e == nil {
		return nil
	}
	return maps.Collect(e.effectiveValues)[name]
}
