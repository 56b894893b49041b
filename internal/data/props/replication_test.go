package props

import (
	"testing"

	"cartwheel/ring"
)

func TestRestoredBucketsFollowTheNewClustersN(t *testing.T) {
	table, _ := newTable(t, "a")
	apply(t, table, "follows", `{"props":{"n_val":3}}`)
	table.SetConsistentTypes([]ring.ConsistentType{{Name: "unique", N: 3, Open: true}})
	table.current.Store(table.Set().WithReplication(ring.Replication{N: 5}))
	pin, _ := parse(t, "pinned", `{"props":{"n_val":3}}`).WithStoredNVal(table.Set())
	if _, err := table.Apply(pin); err != nil {
		t.Fatal(err)
	}
	other, _ := newTable(t, "b")
	changes, _, err := other.Set().Lacking(table.Set().EncodeForBackup(), "", "", false)
	if err == nil {
		_, err = other.Apply(changes...)
	}
	if set := other.Set(); err != nil || set.Bucket("", "follows").NVal != 3 || set.Bucket("", "pinned").NVal != 3 ||
		set.Bucket("unique", "").NVal != 3 || !set.Bucket("unique", "").Consistent {
		t.Errorf("the other cluster has %s, with the error %v", set.Encode(), err)
	}
	if _, err := ParseChange("", "b", mustMarshal(map[string]any{"props": map[string]int{nValName: ring.PinnedNVal(3)}})); err == nil {
		t.Error("a client could send a pinned n_val")
	}
}
