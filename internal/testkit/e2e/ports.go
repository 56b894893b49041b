package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// Tests use ports above the well-known ones and below the ephemeral range (32768 and up on Linux), so that an outgoing
// connection never occupies one. The range is divided into blocks.
const (
	firstPort     = 12000
	lastPort      = 31000
	portBlockSize = 200
)

// portAllocator hands out each port at most once, and never a port that another allocator on this machine may hand out.
// Checking that a port is free is not enough, because a port is also free before its node starts and while the node is down.
//
// An allocator claims a block by listening on the block's first port. The kernel allows only one listener, and releases the
// claim when the test process exits for any reason. The zero value is ready for concurrent use.
type portAllocator struct {
	mu        sync.Mutex
	claims    []net.Listener
	next, end int // the unused part of the newest block; end is excluded
}

// AllocatePorts returns a port p such that p+offset is free on 127.0.0.1, for TCP and UDP, for each
// offset. No other test gets a port between p and p plus the largest offset, not even a test of
// another package that runs at the same time.
func (l *Lab) AllocatePorts(tb testing.TB, offsets ...int) int {
	tb.Helper()
	port, err := l.ports.allocate(offsets)
	if err != nil {
		tb.Fatal(err)
	}
	return port
}

// allocate implements [Lab.AllocatePorts]. It claims a new block when the current block has too few
// free ports.
func (a *portAllocator) allocate(offsets []int) (int, error) {
	if len(offsets) == 0 || slices.Min(offsets) < 0 || slices.Max(offsets) >= portBlockSize-1 {
		return 0, fmt.Errorf("port offsets %v: want at least one, each from 0 to %d", offsets, portBlockSize-2)
	}
	span := slices.Max(offsets) + 1
	a.mu.Lock()
	defer a.mu.Unlock()
	for {
		for ; a.next+span <= a.end; a.next++ {
			base := a.next
			if !slices.ContainsFunc(offsets, func(o int) bool { return !isPortFree(base + o) }) {
				a.next += span
				return base, nil
			}
		}
		if err := a.claimBlock(); err != nil {
			return 0, err
		}
	}
}

// claimBlock claims a random unclaimed block. The caller holds mu.
func (a *portAllocator) claimBlock() error {
	var err error
	for _, block := range rand.Perm((lastPort - firstPort) / portBlockSize) {
		start := firstPort + block*portBlockSize
		var claim net.Listener
		if claim, err = net.Listen("tcp", Addr(start)); err == nil {
			a.claims = append(a.claims, claim)
			a.next, a.end = start+1, start+portBlockSize
			return nil
		}
	}
	return fmt.Errorf("no block of ports between %d and %d is available: %w", firstPort, lastPort, err)
}

// releaseBlocks releases all claimed blocks, so that other allocators can use them.
func (a *portAllocator) releaseBlocks() (err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, claim := range a.claims {
		err = errors.Join(err, claim.Close())
	}
	a.claims, a.next, a.end = nil, 0, 0
	return err
}

// Addr returns the address 127.0.0.1:port.
func Addr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// isPortFree reports whether the port can be bound on 127.0.0.1 for both TCP and UDP.
func isPortFree(port int) bool {
	// A child process that another test forks now would inherit the socket and hold the port until it calls exec. On other
	// systems, package net takes this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	tcp, err := net.Listen("tcp", Addr(port))
	if err != nil {
		return false
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", Addr(port))
	if err != nil {
		return false
	}
	udp.Close()
	return true
}
