package scan

import (
	"time"

	"cartwheel/vclock"
)

// EncodeVersions encodes an object without its values, as [Walker.Versions] requires. The result is
// enough to merge the replicas of a key and to decide whether a read would return a value.
func EncodeVersions(o vclock.Object) []byte {
	stripped := o
	stripped.Siblings = make([]vclock.Sibling, len(o.Siblings))
	for i, s := range o.Siblings {
		s.ContentType, s.Meta, s.Value = "", nil, nil
		stripped.Siblings[i] = s
	}
	return stripped.Append(nil)
}

// IsLive reports whether a read that merged these replicas of a key would return a value now. Each
// element of versions comes from [EncodeVersions].
func IsLive(versions []string, lastWriteWins bool, now time.Time) (bool, error) {
	var merged vclock.Object
	for _, encoded := range versions {
		o, err := vclock.DecodeObject([]byte(encoded))
		if err != nil {
			return false, err
		}
		merged, _ = vclock.MergeOrLater(merged, o)
	}
	return merged.Lives(now, lastWriteWins), nil
}
