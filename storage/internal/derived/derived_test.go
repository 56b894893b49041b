package derived

import (
	"encoding/hex"
	"fmt"
	"testing"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
)

func TestDerivedFormat(t *testing.T) {
	d := Data{generation: 2}
	for want, e := range map[string]engine.Entry{
		"010000696e6465783a0000000000000009 05000000000000000200030161": d.indexStateEntry(9, &IndexState{Partition: 3, Name: "a"}),
		"0100006c6f673a73 0500000000000000020000000000000009030405":     d.logStateEntry("s", ChangeLog{9, 3, 4, 5}),
	} {
		if got := fmt.Sprintf("%x %x", e.Key, e.Value[4:]); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	got := hex.EncodeToString(append(IndexEntry{9, "a"}.databaseKey(), logEntryKey(9, 3)...))
	if got != "06000000000000000961"+"0700000000000000090000000000000003" || codec.FormIndexEntry != 6 || codec.FormLogEntry != 7 {
		t.Errorf("the keys are %s", got)
	}
}
