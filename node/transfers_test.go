package node

import "testing"

// Members compare all the time. Only what they send around a change counts as transferred.
func TestTransferredBytes(t *testing.T) {
	var moved transferred
	for i, step := range []struct {
		changing   bool
		sent, want uint64
	}{{false, 10, 0}, {true, 30, 20}, {true, 130, 120}, {false, 135, 125}, {false, 200, 125}} {
		if moved.note(step.changing, step.sent); moved.bytes.Load() != step.want {
			t.Errorf("step %d: %d bytes, want %d", i, moved.bytes.Load(), step.want)
		}
	}
}
