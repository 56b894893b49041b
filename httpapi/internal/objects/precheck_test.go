package objects

import (
	"encoding/hex"
	"testing"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// The same name gives the same id on every node and in every version; whatever else differs
// gives another one.
func TestNamedRequest(t *testing.T) {
	key := ring.Key{Type: "default", Bucket: "b", Key: "k"}
	id := namedRequest(namesPut, key, "n")
	if got := hex.EncodeToString(id[:]); got != "696b68e53f337a039376834b202a6083" {
		t.Errorf("got %s: retries that meet a node of another version would be stored twice", got)
	}
	if got := namedKey(ring.Key{Bucket: "b"}, "n"); got != "EX4MGO4NX52L3YJBWEY3ACSSQK" {
		t.Errorf("got %s: as above", got)
	}
	if namedRequest(namesPut, ring.Key{Bucket: "b", Key: "k"}, "n") != id {
		t.Error("an empty type is another one than the default")
	}
	seen := map[vclock.RequestID]string{}
	for _, v := range []struct {
		what       byte
		key        ring.Key
		name, text string
	}{
		{namesPut, key, "n", "itself"}, {namesDelete, key, "n", "delete"}, {namesPut, key, "m", "name"},
		{namesPut, ring.Key{Type: "t", Bucket: "b", Key: "k"}, "n", "type"}, {namesPut, ring.Key{Bucket: "c", Key: "k"}, "n", "bucket"},
		{namesPut, ring.Key{Bucket: "b", Key: "kn"}, "", "no name"}, {namesPut, ring.Key{Bucket: "b", Key: ""}, "kn", "no key"},
	} {
		id := namedRequest(v.what, v.key, v.name)
		if other, ok := seen[id]; ok {
			t.Errorf("%s and %s have one id", v.text, other)
		}
		seen[id] = v.text
	}
}

func TestLookOptions(t *testing.T) {
	o := quorum.Options{N: 5, R: 1, W: 2, Timeout: time.Minute}
	for _, test := range []struct {
		need    need
		r, want quorum.Level
		before  bool
		timeout time.Duration
	}{
		{need{conditions: true}, 1, 1, false, time.Minute},
		{need{context: true}, 1, 1, false, time.Minute},
		{need{named: true}, 1, quorum.LevelQuorum, true, time.Second},
		{need{named: true, conditions: true}, 2, quorum.LevelQuorum, true, time.Minute},
		{need{named: true, context: true}, quorum.LevelQuorum, quorum.LevelQuorum, true, time.Minute},
		{need{named: true}, 4, 4, true, time.Second},
		{need{named: true}, quorum.LevelAll, quorum.LevelAll, true, time.Second},
	} {
		wanted := o
		wanted.R, wanted.RepairBefore, wanted.Timeout = test.want, test.before, test.timeout
		given := o
		given.R = test.r
		if got := precheckOptions(given, test.need); got != wanted {
			t.Errorf("%+v, r=%v: got %+v", test.need, test.r, got)
		}
	}
	o.Timeout = time.Second
	if got := precheckOptions(o, need{named: true}).Timeout; got != time.Second/2 {
		t.Errorf("half of the time is the write's, the look has %v", got)
	}
}
