package storage

import "testing"

// The prefixes and suffix lengths are on users' disks, so they must never change. Add a line for
// each new keyspace.
func TestKeyspacesMatchTheDiskFormat(t *testing.T) {
	want := []Keyspace{
		{name: "metadata", prefix: 1},
		{name: "record", prefix: 2, hasHints: true, holdsObjects: true},
		{name: "chunk", prefix: 3, suffixBytes: 12, hasHints: true, holdsObjects: true},
		{name: "garbage", prefix: 4, suffixBytes: 8, hasHints: true},
		{name: "quarantine", prefix: 5, hasHints: true},
		{name: "index", prefix: 6},
		{name: "change log", prefix: 7},
	}
	if len(keyspaces) != len(want) {
		t.Fatalf("%d keyspaces are declared, but %d are listed here", len(keyspaces), len(want))
	}
	for i, ks := range keyspaces {
		if *ks != want[i] {
			t.Errorf("got %+v, want %+v", *ks, want[i])
		}
	}
}

func TestDeclareKeyspaceRejectsUnusablePrefixes(t *testing.T) {
	for _, prefix := range []byte{0, recordKeyspace.prefix, keyspaces[len(keyspaces)-1].prefix, hintFlag, hintFlag + 6} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("the prefix %d was accepted", prefix)
				}
			}()
			declareKeyspace(Keyspace{name: "test", prefix: prefix})
		}()
	}
}
