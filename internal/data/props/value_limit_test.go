package props

import (
	"encoding/json"
	"strings"
	"testing"
)

// The type has a limit from an older version, and its bucket has put the same number into effect.
func TestRestoreKeepsWhichValueLimitsHaveEffect(t *testing.T) {
	limit := json.RawMessage("2000000")
	legacy := Change{values: map[string]json.RawMessage{activeName: []byte("true"), maxValueName: limit}}
	own := Change{values: map[string]json.RawMessage{maxValueName: limit, maxValueInForce: limit}}
	saved, _ := newSet(Defaults{N: 3}).merge(map[bucketKey]state{
		typeKey("t"): legacy.toState(stamp{1, "old"}), newKey("t", "own"): own.toState(stamp{2, "new"})})

	s := newSet(Defaults{N: 3})
	changes, _, err := s.Lacking(saved.EncodeForBackup(), "", "", false)
	if err != nil {
		t.Fatal(err)
	}
	if body := changes[0].CreationBody(); strings.Contains(string(body), maxValueName) {
		t.Errorf("a forwarded creation of the type would activate the old value: %s", body)
	}
	for _, c := range changes {
		s, _ = s.merge(map[bucketKey]state{c.key: c.withoutRepeatedTwins(s).toState(stamp{3, "new"})})
	}

	for bucket, want := range map[string]int{"own": 2000000, "other": 0} {
		got := s.Bucket("t", bucket).MaxValueBytes
		if isIgnored := s.IgnoresValueLimit("t", bucket); got != want || isIgnored != (want == 0) {
			t.Errorf("%s has the limit %d (ignored: %t), want %d", bucket, got, isIgnored, want)
		}
	}
}
