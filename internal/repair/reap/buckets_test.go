package reap

import (
	"testing"

	"cartwheel/ring"
)

func TestBucketEpochCoversEveryRoundThatMayHaveReapedThere(t *testing.T) {
	reaped, other := ring.Key{Bucket: "reaped", Key: "k"}, ring.Key{Type: ring.DefaultType, Bucket: "other"}
	var document []byte
	save := func(b []byte) error { document = b; return nil }
	ep := NewEpochs([]byte(`{"reaped":{"1":3}}`), save)

	want := func(step string, err error, inReaped, inOther uint64) {
		t.Helper()
		if a, b := ep.forBucket(reaped), ep.forBucket(other); err != nil || a != inReaped || b != inOther {
			t.Errorf("%s: the epochs are %d and %d, want %d and %d; error: %v", step, a, b, inReaped, inOther, err)
		}
	}
	note := func(slots []uint16, epoch uint64) error {
		return ep.updateState(func(s *epochState) {
			s.Reaped[1] = epoch
			s.noteBuckets(slots, epoch)
		})
	}

	want("a file without buckets", nil, 3, 3)
	want("a round in one bucket", note(bucketSlotsOf([]*searchResult{{records: []record{{name: reaped.Name()}}}}), 5), 5, 3)
	ep = NewEpochs(document, save)
	want("a restart", nil, 5, 3)
	want("fetched epochs without news", ep.mergeEpochs(epochMap{1: 5}), 5, 3)
	want("a round that names no buckets", note(nil, 6), 6, 6)
	ep.Observe(8)
	want("an announced round", nil, 8, 8)
	want("a fetched round", ep.mergeEpochs(epochMap{2: 8}), 8, 8)
	want("a rewind", ep.replaceEpochs(epochMap{2: 7}), 7, 7)
}
