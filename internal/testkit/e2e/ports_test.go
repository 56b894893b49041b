package e2e

import (
	"net"
	"testing"
)

func newAllocator(t *testing.T) *portAllocator {
	a := new(portAllocator)
	t.Cleanup(func() {
		if err := a.releaseBlocks(); err != nil {
			t.Error(err)
		}
	})
	return a
}

func mustAllocate(t *testing.T, a *portAllocator, offsets ...int) int {
	t.Helper()
	port, err := a.allocate(offsets)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// TestPortsAreExclusive uses two allocators in place of two test processes. Nothing listens on the allocated ports, so only
// the claims can keep the allocators apart.
func TestPortsAreExclusive(t *testing.T) {
	t.Parallel()
	const last = 60 // Three allocations fill a block.
	allocated := map[int]bool{}
	for _, a := range []*portAllocator{newAllocator(t), newAllocator(t)} {
		for range 4 {
			base := mustAllocate(t, a, 0, last)
			if base < firstPort || base+last >= lastPort {
				t.Errorf("port %d is outside the range for tests", base)
			}
			for port := base; port <= base+last; port++ {
				if allocated[port] {
					t.Fatalf("port %d was allocated twice", port)
				}
				allocated[port] = true
			}
			if claim := base + last - (base+last-firstPort)%portBlockSize; claim >= base || isPortFree(claim) {
				t.Errorf("ports %d to %d are not inside a claimed block", base, base+last)
			}
		}
	}
}

func TestPortInUseIsSkipped(t *testing.T) {
	t.Parallel()
	a := newAllocator(t)
	busy := mustAllocate(t, a, 0)
	l, err := net.ListenPacket("udp", Addr(busy))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a.next = busy
	if got := mustAllocate(t, a, 0); got == busy {
		t.Errorf("port %d was allocated although it is in use", got)
	}
}

func TestInvalidPortOffsetsAreRejected(t *testing.T) {
	t.Parallel()
	for _, offsets := range [][]int{nil, {-1}, {0, portBlockSize - 1}} {
		if port, err := newAllocator(t).allocate(offsets); err == nil {
			t.Errorf("offsets %v: got port %d, want an error", offsets, port)
		}
	}
}
