package props

import "testing"

// An older member copies the flags into its backups, and a restore rejects any property of the type "default".
func TestRestoreIgnoresFlags(t *testing.T) {
	source, _ := newTable(t, "n1")
	merge(t, source, FlagNewCluster.Delta())
	if set := source.Set(); !set.HasFlag(FlagNewCluster) || set.HasFlag(FlagOlderMember) {
		t.Fatalf("the flags in %s were misread", set.Encode())
	}
	target, _ := newTable(t, "n2")
	changes, kept, err := target.Set().Lacking(source.Set().Encode(), "", "", false)
	if len(changes) != 0 || len(kept.Messages) != 0 || err != nil {
		t.Errorf("the restore has the changes %v, the messages %q and the error %v, want none", changes, kept.Messages, err)
	}
}
