package bulk

import (
	"errors"
	"testing"
)

func TestOnlyAKeyThatRiakHasKnownCountsAsDeletedThere(t *testing.T) {
	if wasDeletedInRiak(inCartwheel, false) {
		t.Error("a key that only Cartwheel has listed counts as deleted")
	}
	if !wasDeletedInRiak(inCartwheel, true) || !wasDeletedInRiak(inCartwheel|1, false) {
		t.Error("a key that Riak has listed, or has a tombstone for, does not count as deleted")
	}
}

func TestImportWithAnyUncopiedKeyIsNotVerified(t *testing.T) {
	for _, result := range []ImportResult{
		{Differ: 1, InCartwheel: 1}, {Gone: 1, InCartwheel: 1}, {Failed: 1, InCartwheel: 1}, {Refused: errors.New("sketches")},
	} {
		if result.Verified() {
			t.Errorf("%+v is verified", result)
		}
	}
}
