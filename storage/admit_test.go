package storage

import (
	"testing"

	"cartwheel/vclock"
)

// Two nodes have assigned different dots to the same request. A client that has read the other
// node's version also replaces the local value, by its request id. The old value therefore does not
// count toward the size limit.
func TestWriteWithTwoDotsIsReplacedWithinLimits(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	cfg.MaxValueBytes, cfg.MaxObjectBytes = 2000, 3000
	s := mustOpen(t, cfg)
	w := vclock.Write{RequestID: vclock.RequestID{1}, Value: make([]byte, 2000)}
	mustPut(t, s, key("k"), w)
	read := vclock.Record{}.Put(w, vclock.NewActors(9)).Object // the other node's version
	if o := mustPut(t, s, key("k"), vclock.Write{Context: read.Context(),
		Value: make([]byte, 1999)}); len(o.Siblings) != 1 {
		t.Errorf("%d siblings", len(o.Siblings))
	}
}
