package props

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cartwheel/internal/model/crdt"
)

// These limits apply to the properties document in a backup. They are far above what a cluster
// accepts from its clients.
const (
	maxSavedEntries    = 500_000
	maxSavedEntryBytes = 1 << 20
)

// entrySizeChecker is a JSON unmarshaler that only checks the size of an entry. It takes no memory.
type entrySizeChecker struct{}

// UnmarshalJSON decodes nothing. It only returns errEntryTooLarge if text is longer than
// maxSavedEntryBytes.
func (*entrySizeChecker) UnmarshalJSON(text []byte) error {
	if len(text) > maxSavedEntryBytes {
		return errEntryTooLarge
	}
	return nil
}

var errEntryTooLarge = errors.New("the properties of a bucket or type in the backup are too large (more than 1 MiB)")

// checkSavedSize returns an error if a backup's document would take too much memory to decode. It
// leaves all other errors to decodeDocument.
func checkSavedSize(document []byte) error {
	var doc struct {
		Buckets []entrySizeChecker `json:"buckets"`
	}
	if err := json.Unmarshal(document, &doc); errors.Is(err, errEntryTooLarge) {
		return err
	}
	if len(doc.Buckets) > maxSavedEntries {
		return errors.New("the backup has properties for more than 500,000 buckets and types, which is the limit")
	}
	return nil
}

// RestoreNotes describes how the properties in a backup differ from a cluster's, beyond the changes that restore them.
type RestoreNotes struct {
	// Messages names each bucket or type that keeps properties that differ from the backup's, and the effects of another N.
	Messages []string
	// KeepsOthers says that a bucket or type keeps properties that differ from the backup's.
	KeepsOthers bool
	// SetAgain has an empty change for each bucket or type that has got the backup's values by a later change, such as an
	// earlier restore. Other members may still lack that change.
	SetAgain []Change
}

// Lacking returns the changes that restore the properties in a backup's document, for those buckets
// and types that have no properties in s. A bucket whose properties were reset is restored only if
// reset is true. The change of a type comes before those of its buckets. If bucket is not empty,
// only that bucket and its type typ are considered. Lacking fails if the document is corrupt, too
// large or has an invalid value, or if a type exists in s with a data type or a consistency other than
// the backup's. It also fails if the restored buckets would inherit another default of allow_mult.
func (s *Set) Lacking(document []byte, typ, bucket string, reset bool) (changes []Change, notes RestoreNotes, err error) {
	if err := checkSavedSize(document); err != nil {
		return nil, notes, err
	}
	saved, err := decodeDocument(document)
	if err != nil {
		return nil, notes, err
	}
	if err := s.checkSavedDefaultAllowMult(saved, typ, bucket); err != nil {
		return nil, notes, err
	}
	adaptToN := s.newNAdapter(saved)
	for _, k := range slices.SortedFunc(maps.Keys(saved), bucketKey.compare) {
		if saved[k].countExplicit() == 0 || bucket != "" && k != newKey(typ, bucket) && k != typeKey(typ) {
			continue
		}
		dataType, consistent := saved[typeKey(k.typ)].savedDataType(k.typ), saved[typeKey(k.typ)].savedAsConsistent(k.typ)
		if err := cmp.Or(s.CheckSavedConsistency(k.typ, consistent), s.CheckSavedDataType(k.typ, dataType)); err != nil {
			return nil, notes, err
		}
		values := maps.Collect(saved[k].effectiveValues)
		if e := s.entry(k); e != nil && (e.countExplicit() > 0 || !reset) {
			adaptToN(k, values) // An n_val that has followed N is no difference.
			if list := s.listDifferences(k, values); len(list) > 0 {
				notes.Messages = append(notes.Messages, fmt.Sprintf("%v keeps its current properties; the backup has %s", k, strings.Join(list, ", ")))
				notes.KeepsOthers = true
			} else if !maps.EqualFunc(e.props, saved[k].props, haveSameStamp) {
				notes.SetAgain = append(notes.SetAgain, Change{key: k, isRestored: true})
			}
			continue
		}
		// An older version may have stored these values without effect, and a restore must not activate them.
		withoutEffect := map[string]json.RawMessage{}
		for visible, hidden := range hiddenTwins {
			if value := values[visible]; value != nil && values[hidden] == nil {
				withoutEffect[visible] = value
				delete(values, visible)
			}
		}
		delete(withoutEffect, ttlName) // Clients would take it for a ttl that is in effect.
		s.dropOverridden(k, dataType, saved[typeKey(k.typ)], values)
		if consistent {
			delete(values, dataTypeName)
			if !k.isType() || s.HasType(k.typ) { // Only the creation of the type sets its n_val.
				delete(values, nValName)
			}
			if !k.isType() {
				delete(values, consistentName)
			}
		}
		notes.Messages = append(notes.Messages, adaptToN(k, values)...)
		// Validate the values like a client's change.
		body := mustMarshal(map[string]any{"props": values})
		var c Change
		if k.bucket == "" {
			c, err = ParseTypeChange(k.typ, body)
		} else {
			c, err = ParseChange(k.typ, k.bucket, body)
		}
		if err != nil {
			return nil, notes, fmt.Errorf("%v: %w", k, err)
		}
		maps.Copy(c.values, withoutEffect)
		c = c.withoutDeferring(deferredNames) // A backup has only the values that a bucket has set itself.
		c.isRestored = true
		c.mayOutliveTTL = values[ttlEver] == nil
		changes = append(changes, c)
	}
	return changes, notes, nil
}

func haveSameStamp(a, b register) bool { return a.stamp == b.stamp }

// savedDataType returns the data type in the state of the bucket type typ.
func (s state) savedDataType(typ string) crdt.Type {
	if typ == defaultType || s.savedAsConsistent(typ) {
		return crdt.None
	}
	t, _ := crdt.ParseType(unquote(s.props[dataTypeName].value))
	return t
}

// CheckSavedDataType returns an error if a bucket type exists with a data type other than saved, which
// is its data type in a backup. The type could not read the backup's objects.
func (s *Set) CheckSavedDataType(typ string, saved crdt.Type) error {
	now := s.Bucket(typ, "").DataType
	if !s.HasType(typ) || now == saved {
		return nil
	}
	describe := func(t crdt.Type) string {
		if t == crdt.None {
			return "no data type"
		}
		return "the data type " + t.String()
	}
	return fmt.Errorf("the %v has %s in this cluster, but %s in the backup; a data type cannot be changed, "+
		"so restore this type into another cluster", typeKey(typ), describe(now), describe(saved))
}

// dropOverridden removes from the saved values of k those that would have no effect under the data
// type, and that Check would therefore reject. Older nodes and concurrent changes can store such values.
// savedType is the state of k's type in the backup.
func (s *Set) dropOverridden(k bucketKey, dataType crdt.Type, savedType state, values map[string]json.RawMessage) {
	if !k.isType() {
		delete(values, dataTypeName)
	}
	if dataType == crdt.None {
		return
	}
	for name := range fixedByDataType {
		delete(values, name)
	}
	if dataType != crdt.HLL {
		return
	}
	highest := s.Bucket(k.typ, k.bucket)
	if !s.HasType(k.typ) {
		highest = Properties{DataType: dataType}
		highest.enforceDataType(savedType.props[precisionName].value)
	}
	if precision, ok := parsePrecision(values[precisionName]); !ok || precision > highest.HLLPrecision {
		delete(values, precisionName)
	}
}

// IsRestored reports whether c comes from a backup.
func (c Change) IsRestored() bool { return c.isRestored }

// Target returns the bucket type and bucket that c changes, and a description of them for messages.
// bucket is empty for a change of a type.
func (c Change) Target() (typ, bucket, description string) {
	return c.key.typ, c.key.bucket, c.key.String()
}

// Harmless returns a copy of c that is safe to apply to a non-empty bucket. It leaves
// out the properties whose change from their value in s would move, hide or expire existing
// objects. omitted lists each such property with its value.
func (c Change) Harmless(s *Set) (_ Change, omitted []string) {
	c.values = maps.Clone(c.values)
	now := s.JSON(c.key.typ, c.key.bucket)
	harmful := append(propertyNames(flags.needsEmptyBucket), "allow_mult", "last_write_wins", "resolve", ttlName)
	if s.Bucket(c.key.typ, c.key.bucket).DataType == crdt.HLL {
		harmful = append(harmful, precisionName) // A lower precision cannot be undone.
	}
	for _, name := range harmful {
		if value := c.values[name]; value != nil && !bytes.Equal(value, now[name]) {
			omitted = append(omitted, name+" "+string(value))
			delete(c.values, name)
			if hidden, hasTwin := hiddenTwins[name]; hasTwin {
				delete(c.values, hidden)
			}
		}
	}
	if c.values[ttlName] == nil {
		delete(c.values, ttlInForce)
	}
	return c, omitted
}

// listDifferences returns "name value" for each property in saved that differs from k's value in s,
// in sorted order.
func (s *Set) listDifferences(k bucketKey, saved map[string]json.RawMessage) (list []string) {
	now := s.JSON(k.typ, k.bucket)
	for name, value := range saved {
		// An unset dw is shown as "quorum", but differs from an explicit one.
		unsetDW := name == dwName && string(now[dwFollowsWName]) == "true"
		if !isHidden(name) && (unsetDW || !bytes.Equal(value, now[name])) {
			list = append(list, fmt.Sprintf("%s %.40s", name, value))
		}
	}
	slices.Sort(list)
	return list
}
