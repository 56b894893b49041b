package node

import "testing"

func TestSmallNodesRepairOnePartitionAtATime(t *testing.T) {
	for memory, want := range map[int64]int{0: 4, 256 << 20: 1, 512 << 20: 4} {
		if got := (Config{Memory: memory}).withMemoryBudgets().AntiEntropy.WithDefaults().Parallel; got != want {
			t.Errorf("a node with %d bytes repairs %d partitions at a time, want %d", memory, got, want)
		}
	}
}
