package engine

import "testing"

func TestNeedsReclaim(t *testing.T) {
	for _, c := range []struct {
		name                    string
		deleted, before, tables int64
		want                    bool
	}{
		{"less than a memtable", 7, 7, 10, false},
		{"a small part", 100, 100, 1000, false},
		{"a large part", 200, 200, 1000, true},
		{"deletions go on", 200, 100, 1000, false},
		{"deletions trickle", 200, 195, 1000, true},
	} {
		if got := needsReclaim(c.deleted, c.before, c.tables, 8); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
