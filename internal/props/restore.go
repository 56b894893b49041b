package props

import (
	"fmt"
	"maps"
	"slices"
)

// Lacking returns the changes that give buckets and types the properties that they have in a saved document, where s has
// none. Properties that were reset count as none only with reset. A type comes before its buckets. If a bucket is named, only it
// and its type are looked at.
func (s *Set) Lacking(document []byte, typ, bucket string, reset bool) (changes []Change, err error) {
	saved, err := decodeDocument(document)
	if err != nil {
		return nil, err
	}
	for _, k := range slices.SortedFunc(maps.Keys(saved), bucketKey.compare) {
		e := s.buckets[k]
		if e != nil && (e.own() > 0 || !reset) || saved[k].own() == 0 || bucket != "" && k != newKey(typ, bucket) && k != typeKey(typ) {
			continue
		}
		values := maps.Collect(saved[k].effective)
		if values[ttlInForce] == nil {
			delete(values, ttlName) // a note of an earlier version, which must end no values
		}
		// They are checked as a client's change is.
		body := marshal(map[string]any{"props": values})
		var c Change
		if k.bucket == "" {
			c, err = ParseTypeChange(k.typ, body)
		} else {
			c, err = ParseChange(k.typ, k.bucket, body)
		}
		if err != nil {
			return nil, fmt.Errorf("%v: %w", k, err)
		}
		c.outlived = values[ttlEver] == nil
		changes = append(changes, c)
	}
	return changes, nil
}

// Target returns what the change is of, and words for it. The bucket is empty for a type.
func (c Change) Target() (typ, bucket, words string) { return c.key.typ, c.key.bucket, c.key.String() }

// WithoutNVal returns the change without its n_val.
func (c Change) WithoutNVal() Change {
	c.values = maps.Clone(c.values)
	delete(c.values, "n_val")
	return c
}
