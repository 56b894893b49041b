package props

import (
	"strings"
	"testing"

	"cartwheel/ring"
)

func TestRestoreAdaptsToTheClustersN(t *testing.T) {
	const follows, keeps, disjoint = "follows N=5", "create the type before", "R+W>N"
	for name, c := range map[string]struct {
		flags    []Flag
		isOld    bool // the backup does not record its N
		savedN   int
		replicas [3]int // of the built-in type, of a type with n_val=3, and of a type with n_val=4
		messages map[string]int
	}{
		"initial N":            {savedN: 3, replicas: [3]int{5, 5, 4}, messages: map[string]int{follows: 2, disjoint: 1}},
		"N equals an n_val":    {savedN: 4, replicas: [3]int{5, 5, 4}},
		"old, built-in type":   {flags: []Flag{FlagNewCluster}, isOld: true, savedN: 3, replicas: [3]int{5, 5, 4}, messages: map[string]int{follows: 2, disjoint: 1}},
		"old, claimed type":    {flags: []Flag{FlagNewCluster, FlagClaimed("consistent")}, isOld: true, savedN: 3, replicas: [3]int{3, 3, 4}, messages: map[string]int{keeps: 3}},
		"old, an older member": {flags: []Flag{FlagNewCluster, FlagOlderMember}, isOld: true, savedN: 3, replicas: [3]int{3, 3, 4}, messages: map[string]int{keeps: 3}},
		"old, without flags":   {isOld: true, savedN: 3, replicas: [3]int{3, 3, 4}, messages: map[string]int{keeps: 3}},
	} {
		types := []ring.ConsistentType{{Name: "consistent", N: 3, Open: true}, {Name: "three", N: 3, Open: true}, {Name: "four", N: 4, Open: true}}
		source, _ := newTable(t, "a")
		source.SetConsistentTypes(types)
		apply(t, source, "numeric", `{"props":{"r":2,"w":2}}`)
		for _, f := range c.flags {
			merge(t, source, f.Delta())
		}
		document := source.Set().WithReplication(ring.Replication{N: c.savedN}).EncodeForBackup()
		if c.isOld {
			saved, err := decodeDocument(document)
			if err != nil {
				t.Fatal(err)
			}
			if delete(saved[flagsKey].props, "backup_n_3"); len(c.flags) == 0 {
				delete(saved, flagsKey)
			}
			old, _ := newSet(Defaults{N: 3}).merge(saved)
			document = old.Encode()
		}
		target := newSet(Defaults{N: 5})
		changes, notes, err := target.Lacking(document, "", "", false)
		if err != nil {
			t.Fatal(err)
		}
		for _, change := range changes {
			target = target.Preview(change)
		}
		if _, again, err := target.Lacking(document, "", "", false); err != nil || again.KeepsOthers {
			t.Errorf("%s: a second restore finds differences: %q, %v", name, again.Messages, err)
		}
		for i, typ := range types {
			if p := target.Bucket(typ.Name, ""); !p.Consistent || p.Replicas() != c.replicas[i] {
				t.Errorf("%s: the type %s has %d replicas, want %d", name, typ.Name, p.Replicas(), c.replicas[i])
			}
		}
		for _, text := range []string{follows, keeps, disjoint} {
			if strings.Count(strings.Join(notes.Messages, "\n"), text) != c.messages[text] {
				t.Errorf("%s: want %q %d times in %q", name, text, c.messages[text], notes.Messages)
			}
		}
	}
}
