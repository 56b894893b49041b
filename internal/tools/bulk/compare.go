package bulk

import (
	"errors"
	"slices"
	"strings"
	"time"

	"cartwheel/client"
)

// This file has the rule by which a load treats a record, once it has read the record's key.

const (
	loadAfresh  = "run the load without --resume"
	loadReplace = "run the load with --replace and without --resume"
)

// These errors say why a record is not stored.
var (
	errHasOtherValue = errors.New("the key already has a different value; use --replace to overwrite it")
	errExpired       = errors.New("the record has expired, but the key has a value, which was kept; delete the key if that value is unwanted")
	errMissing       = errors.New("the key has no value, because it was deleted or dropped, or because the interrupted load could not store it; " +
		"to store the record again, " + loadAfresh)
	errDiffersOnResume = errors.New("the key has a different value, which was kept; to overwrite it, " + loadReplace)
	errMayBeDeleted    = errors.New("the key has no value, and may have been deleted after the interrupted load had stored it, " +
		"because it has a tombstone, or the bucket may have lost tombstones since; to store all missing keys, including deleted ones, " + loadAfresh +
		"; to keep deleted keys out, first remove their records from the input")
)

// A comparison is what a load knows about one record and its key.
type comparison struct {
	replace   bool
	isResumed bool
	// wasWritten says that this load or the interrupted one has written the record, which must only be verified.
	wasWritten  bool
	mayBeReaped bool // the bucket may have lost tombstones since the interrupted load started
	isExpired   bool // all values of the record have expired

	hasValue   bool
	hasRecord  bool // the key has a value or a tombstone
	isEqual    bool // the key has the record's values, and no others
	isPart     bool // the key has only some of the record's siblings, and no other values
	isExported bool // the key still has the version from which the record was exported
}

// An action is what a load does with a record that has not failed.
type action int

const (
	writeNothing action = iota
	writeRecord         // replace what the key has
	writeMissing        // add the siblings that the key lacks
)

// decide returns what to do with the record, or why it fails.
func (c comparison) decide() (action, error) {
	switch {
	case c.isEqual && (c.isResumed || c.wasWritten || !c.replace):
		return writeNothing, nil
	case c.isExpired && c.hasValue:
		return writeNothing, errExpired
	case !c.hasValue:
		return c.decideWithoutValue()
	case c.wasWritten:
		return writeNothing, c.conflict()
	case c.isResumed && c.isPart:
		return writeMissing, nil
	case c.isExported:
		return writeRecord, nil
	case c.replace && !c.mayBeReaped: // A reaped key has forgotten the request id that protects its newer value.
		return writeRecord, nil
	}
	return writeNothing, c.conflict()
}

func (c comparison) decideWithoutValue() (action, error) {
	mayBeDeleted := c.mayBeReaped || c.isResumed && c.hasRecord
	isSafe := !c.wasWritten && !mayBeDeleted
	switch {
	case isSafe: // The cluster's clock decides whether the value has expired.
		return writeRecord, nil
	case c.isExpired:
		return writeNothing, nil
	case c.wasWritten:
		return writeNothing, errMissing
	}
	return writeNothing, errMayBeDeleted
}

func (c comparison) conflict() error {
	if c.isResumed {
		return errDiffersOnResume
	}
	return errHasOtherValue
}

// isConflict reports whether a record has failed because its key has a different value.
func isConflict(err error) bool {
	return errors.Is(err, errHasOtherValue) || errors.Is(err, errDiffersOnResume) || errors.Is(err, errConflict)
}

// matchValues compares the values that a read has returned with those of a record. It reports which of want the key has, and
// whether it has any other value. If the bucket has a ttl, that may have shortened the life of a value.
func matchValues(have []client.Value, want []itemValue, hasTTL bool) (found []bool, hasOthers bool) {
	byContent := map[[32]byte][]int{}
	for n, v := range want {
		content := hashValue(withLowerCaseMeta(v.Value))
		byContent[content] = append(byContent[content], n)
	}

	found = make([]bool, len(want))
	for _, v := range have {
		matches := slices.DeleteFunc(slices.Clone(byContent[hashValue(v)]), func(n int) bool {
			return !isSameExpiry(v.Expires, want[n].ExpireAt, hasTTL)
		})
		for _, n := range matches {
			found[n] = true
		}
		hasOthers = hasOthers || len(matches) == 0
	}
	return found, hasOthers
}

func isSameExpiry(have, want time.Time, hasTTL bool) bool {
	isEarlier := !have.IsZero() && (want.IsZero() || have.Before(want))
	return isEarlier && hasTTL || have.Sub(want).Abs() < time.Second // A node rounds the time.
}

func withLowerCaseMeta(v client.Value) client.Value {
	meta := map[string]string{}
	for name, value := range v.Meta {
		meta[strings.ToLower(name)] = value
	}
	v.Meta = meta
	return v
}

func hasExpired(at time.Time) bool { return !at.IsZero() && at.Before(time.Now()) }
