package props

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Limits for the document in a backup. They are far above what a cluster accepts from its clients.
const (
	maxSavedEntries    = 500_000
	maxSavedEntryBytes = 1 << 20
)

// sizedEntry checks the size of an entry. It takes no memory itself.
type sizedEntry struct{}

func (*sizedEntry) UnmarshalJSON(text []byte) error {
	if len(text) > maxSavedEntryBytes {
		return errEntryTooLarge
	}
	return nil
}

var errEntryTooLarge = errors.New("the backup has more than 1 MiB of properties for one bucket or type, which is the limit")

// checkSavedSize refuses a document that would take too much memory to decode. It leaves other faults to the decoder.
func checkSavedSize(document []byte) error {
	var doc struct {
		Buckets []sizedEntry `json:"buckets"`
	}
	if err := json.Unmarshal(document, &doc); errors.Is(err, errEntryTooLarge) {
		return err
	}
	if len(doc.Buckets) > maxSavedEntries {
		return errors.New("the backup has properties for more than 500,000 buckets and types, which is the limit")
	}
	return nil
}

// Lacking returns the changes that give buckets and types the properties that they have in a saved document, where s has
// none. Properties that were reset count as none only with reset. A type comes before its buckets. If a bucket is named, only it
// and its type are looked at.
// kept has a sentence for each that keeps other properties.
func (s *Set) Lacking(document []byte, typ, bucket string, reset bool) (changes []Change, kept []string, err error) {
	if err := checkSavedSize(document); err != nil {
		return nil, nil, err
	}
	saved, err := decodeDocument(document)
	if err != nil {
		return nil, nil, err
	}
	for _, k := range slices.SortedFunc(maps.Keys(saved), bucketKey.compare) {
		if saved[k].own() == 0 || bucket != "" && k != newKey(typ, bucket) && k != typeKey(typ) {
			continue
		}
		if e := s.buckets[k]; e != nil && (e.own() > 0 || !reset) {
			if list := s.differing(k, saved[k]); len(list) > 0 {
				kept = append(kept, fmt.Sprintf("%v keeps its current properties; the backup has %s", k, strings.Join(list, ", ")))
			}
			continue
		}
		values := maps.Collect(saved[k].effective)
		if values[ttlInForce] == nil {
			delete(values, ttlName) // a note of an earlier version, which must end no values
		}
		// They are checked as a client's change is.
		body := mustMarshal(map[string]any{"props": values})
		var c Change
		if k.bucket == "" {
			c, err = ParseTypeChange(k.typ, body)
		} else {
			c, err = ParseChange(k.typ, k.bucket, body)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%v: %w", k, err)
		}
		c.outlived = values[ttlEver] == nil
		changes = append(changes, c)
	}
	return changes, kept, nil
}

// Target returns what the change is of, and words for it. The bucket is empty for a type.
func (c Change) Target() (typ, bucket, words string) { return c.key.typ, c.key.bucket, c.key.String() }

// Harmless returns the change without what would move, hide or end objects that are there in s, and the names of that.
func (c Change) Harmless(s *Set) (_ Change, left []string) {
	c.values = maps.Clone(c.values)
	now := s.JSON(c.key.typ, c.key.bucket)
	for _, name := range append(propertyNames(flags.needsEmptyBucket), "allow_mult", "last_write_wins", "resolve", ttlName) {
		if value := c.values[name]; value != nil && !bytes.Equal(value, now[name]) {
			left = append(left, name+" "+string(value))
			delete(c.values, name)
		}
	}
	if c.values[ttlName] == nil {
		delete(c.values, ttlInForce)
	}
	return c, left
}

// differing returns the saved properties that s has otherwise.
func (s *Set) differing(k bucketKey, saved state) (list []string) {
	now := s.JSON(k.typ, k.bucket)
	for name, value := range saved.effective {
		// An unset dw is shown as "quorum", but differs from an explicit one.
		unsetDW := name == dwName && string(now[dwFollowsWName]) == "true"
		if !isHidden(name) && (unsetDW || !bytes.Equal(value, now[name])) {
			list = append(list, fmt.Sprintf("%s %.40s", name, value))
		}
	}
	slices.Sort(list)
	return list
}
