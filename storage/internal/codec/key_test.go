package codec

import "testing"

// The prefixes and suffix lengths are on users' disks, so they must never change. Add a line for
// each new keyspace.
func TestKeyspacesMatchTheDiskFormat(t *testing.T) {
	want := []Keyspace{
		{Name: "metadata", Prefix: 1},
		{Name: "record", Prefix: 2, hasHints: true, HoldsObjects: true},
		{Name: "chunk", Prefix: 3, SuffixBytes: 12, hasHints: true, HoldsObjects: true},
		{Name: "garbage", Prefix: 4, SuffixBytes: 8, hasHints: true},
		{Name: "quarantine", Prefix: 5, hasHints: true},
		{Name: "index", Prefix: 6},
		{Name: "change log", Prefix: 7},
	}
	if len(Keyspaces) != len(want) {
		t.Fatalf("%d keyspaces are declared, but %d are listed here", len(Keyspaces), len(want))
	}
	for i, ks := range Keyspaces {
		if *ks != want[i] {
			t.Errorf("got %+v, want %+v", *ks, want[i])
		}
	}
}

func TestDeclareKeyspaceRejectsUnusablePrefixes(t *testing.T) {
	for _, prefix := range []byte{0, RecordKeyspace.Prefix, Keyspaces[len(Keyspaces)-1].Prefix, HintFlag, HintFlag + 6} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("the prefix %d was accepted", prefix)
				}
			}()
			declareKeyspace(Keyspace{Name: "test", Prefix: prefix})
		}()
	}
}
