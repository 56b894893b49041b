package bulk

import (
	"errors"
	"strconv"
	"testing"

	"cartwheel/internal/tools/recordfile"
)

func TestKeyTracker(t *testing.T) {
	var keys keyTracker
	for i := range maxTrackedKeys + 1 {
		keys.add(strconv.Itoa(i), recordfile.Position{})
	}
	keys.add("7", recordfile.Position{Line: 9})
	if want := (Repeats{Count: 1, First: `line 9: key "7"`, Partial: true}); keys.Repeats != want || len(keys.repeated) != maxTrackedKeys {
		t.Errorf("got %+v with %d keys", keys.Repeats, len(keys.repeated))
	}
	for key, want := range map[string]error{"7": errRepeatedKey, "8": errHasOtherValue} {
		if got := keys.explainConflict(key, errHasOtherValue); !errors.Is(got, want) {
			t.Errorf("key %s: %v", key, got)
		}
	}
}

// A load into an empty bucket would otherwise give such a key siblings.
func TestKeyTrackerNoticesEveryRepeatedKey(t *testing.T) {
	var keys keyTracker
	const count = 2 * maxTrackedKeys
	suspected := 0
	for i := range count {
		if keys.add(strconv.Itoa(i), recordfile.Position{}) {
			suspected++
		}
	}
	if suspected > count/100 {
		t.Errorf("%d of %d new keys would be read", suspected, count)
	}

	for i := range count {
		if !keys.add(strconv.Itoa(i), recordfile.Position{}) {
			t.Fatalf("the key %d seems to be new", i)
		}
	}
}
