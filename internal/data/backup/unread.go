package backup

import (
	"errors"
	"slices"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

var errMayMissWrites = errors.New("the members that could not be read are enough for a write quorum, so the backup could miss " +
	`acknowledged writes; run "cartwheel status" to find these members`)

// mayMissWrites reports whether the members that the survey cannot read are enough for a write quorum
// of any saved bucket.
func (s *survey) mayMissWrites(set *props.Set) bool {
	reading := coverage.Reading{Ring: s.view.Ring}
	for m, err := range s.excluded {
		if err == nil {
			reading.Read = append(reading.Read, m)
		}
		hasReplied := err == nil || s.states[m].Refusal != "" // A member that refuses still reports its hints.
		if !hasReplied || s.unreadHints[m] != nil {
			reading.UnreadHints = append(reading.UnreadHints, m)
		}
	}

	readsAll := len(reading.Read) == len(s.excluded) && len(reading.UnreadHints) == 0
	if readsAll {
		return false
	}

	return slices.ContainsFunc(s.savedProperties(set), func(bucket props.Properties) bool {
		reading.Owners = s.view.Ring.ReadOwners(s.partition, bucket.NVal)
		return reading.MayMissWrites(bucket)
	})
}

// savedProperties returns the properties of the bucket that the survey names, or else of all buckets.
func (s *survey) savedProperties(set *props.Set) []props.Properties {
	if key, err := ring.ParseName(s.bucket); err == nil {
		return []props.Properties{set.Bucket(key.Type, key.Bucket)}
	}
	return set.InUse()
}
