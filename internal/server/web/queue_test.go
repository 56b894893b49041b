package web

import "testing"

// A hot key must not hold up the keys of the same name in other buckets.
func TestKeysOfDifferentBucketsWaitSeparately(t *testing.T) {
	one, _ := newRefusedWrite("a")
	other, _ := newRefusedWrite("b")
	if one.hashKey() == other.hashKey() {
		t.Error("the keys of two buckets share a queue")
	}
}
