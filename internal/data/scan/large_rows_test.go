package scan

import (
	"context"
	"testing"

	"cartwheel/vclock"
)

// loadCounter is a Lister whose Load returns one object.
type loadCounter struct {
	Lister
	object vclock.Object
	loads  int
}

func (l *loadCounter) Load(context.Context, Query, string) (vclock.Object, error) {
	l.loads++
	return l.object, nil
}

// A sibling without its value must not count as a second sibling beside the same one with its value.
func TestRowWithoutValuesIsLoadedOnlyIfTheReadHasMissedAWrite(t *testing.T) {
	older, newer := record{name: "k", live: true}.object(), record{name: "k", live: true, version: 1}.object()
	withValues := replicaCopy{mode: allObjects, payload: string(newer.Append(nil))}
	asLargeObject := replicaCopy{mode: allObjects, payload: string(appendVersions([]byte{withoutValues}, newer))}
	ofPreviousRelease := replicaCopy{mode: keysWithVersions, payload: string(appendVersions(nil, newer))}

	for name, copies := range map[string][]replicaCopy{
		"a large object":       {asLargeObject},
		"pages of other sizes": {withValues, asLargeObject},
		"two releases":         {ofPreviousRelease, withValues},
	} {
		row, err := mergeCopies("k", copies)
		if err != nil || row.Object.Digest() != newer.Digest() {
			t.Errorf("%s: the row has %+v and the error %v", name, row.Object, err)
		}

		for wantLoads, read := range []vclock.Object{newer, older} {
			lister := &loadCounter{object: newer}
			merged, wasMissed, err := row.AddTo(t.Context(), read, lister, Query{})
			if err != nil || !merged.Equal(newer) || wasMissed != (wantLoads == 1) || lister.loads != wantLoads {
				t.Errorf("%s: got %+v, %v, %v after %d loads, want %d loads", name, merged, wasMissed, err, lister.loads, wantLoads)
			}
		}
	}
}

// The key has been deleted, reaped and written again between the row and the read.
func TestRowFromBeforeAReapingIsLoadedAgain(t *testing.T) {
	deleted := vclock.Record{}.Put(vclock.Write{Value: []byte("old")}, vclock.NewActors(1)).Object
	rewritten := vclock.Record{}.Put(vclock.Write{Value: []byte("new")}, vclock.NewActors(2)).Object
	row := Row{Key: "k", Object: deleted, HasValues: true, reaping: reapMark{current: func(uint16) uint64 { return 1 }}}

	merged, _, err := row.AddTo(t.Context(), rewritten, &loadCounter{object: rewritten}, Query{})
	if err != nil || !merged.Equal(rewritten) {
		t.Errorf("got %+v, %v", merged, err)
	}
}
