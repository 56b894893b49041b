package disk

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Free space is counted in fragments. On virtiofs a fragment has 4 KiB, while Bsize is 1 MiB.
func TestBlockBytes(t *testing.T) {
	for _, c := range []struct{ bsize, frsize, want int64 }{{4096, 4096, 4096}, {1 << 20, 4096, 4096},
		{4096, 0, 4096}} {
		if got := blockBytes(&unix.Statfs_t{Bsize: c.bsize, Frsize: c.frsize}); got != c.want {
			t.Errorf("Bsize %d, Frsize %d: %d, want %d", c.bsize, c.frsize, got, c.want)
		}
	}
}
