package e2e

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// Other tests rely on two properties of Records: "cartwheel load" can parse its lines, and its
// values differ between records and between versions.
func TestRecordsAreDistinctAndLoadable(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	r := Records{"b", 1}
	if err := r.WriteLines(&b, 7, 9); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for i, line := range strings.Split(strings.TrimSpace(b.String()), "\n") {
		var rec struct{ Key, Value string }
		if err := json.Unmarshal([]byte(line), &rec); err != nil {
			t.Fatal(err)
		}
		if rec.Key != r.Key(7+i) || rec.Value != string(r.Value(nil, 7+i)) || len(rec.Value) != ValueBytes {
			t.Errorf("line %d: %.80s", i, line)
		}
		seen[rec.Value] = true
		seen[string(Records{"b", 2}.Value(nil, 7+i))] = true
	}
	if len(seen) != 4 {
		t.Errorf("%d different values, want 4", len(seen))
	}
}
