package sim

import (
	"sync"
	"time"
)

// processFreeze simulates a process that stops running for a while, as after SIGSTOP, swapping or
// the migration of a virtual machine. Goroutines cannot be suspended, so the simulation blocks
// their external effects instead: network traffic ([memnet.Net.Pause]), commits and responses. All
// of these resume at once when the freeze ends.
//
// The simulation differs from a real freeze in two ways. Timers fire on schedule, so requests time
// out during the freeze, whereas a real node might first read the responses that arrived meanwhile.
// Goroutines also see no jump of the clock, so code that reacts to such a jump is not tested.
type processFreeze struct {
	mu    sync.Mutex
	until time.Time
}

// maxFreeze is short enough that a commit that a freeze delays does not count as a hung disk.
const maxFreeze = commitTimeout - time.Second

func (s *processFreeze) freezeFor(duration time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until = time.Now().Add(duration)
}

// waitForThaw blocks until the current freeze, if any, has ended.
func (s *processFreeze) waitForThaw() {
	s.mu.Lock()
	remaining := time.Until(s.until)
	s.mu.Unlock()
	// One sleep is enough, because the process may crash meanwhile but cannot be frozen again.
	time.Sleep(remaining)
}

// freezeRandomNode calls freezeNode for a random machine.
func (x *nemesis) freezeRandomNode() bool { return x.freezeNode(x.rng.IntN(len(x.c.machines))) }

// freezeNode freezes the process of machine i for up to maxFreeze. It returns false if the node is
// down or claimed by another fault.
func (x *nemesis) freezeNode(i int) bool {
	if !x.claimRunning(i) {
		return false
	}
	m, duration := x.c.machines[i], time.Duration(x.rng.Int64N(int64(maxFreeze)))
	x.log("freeze the process of %s for %v", m.host, duration)
	m.disk.freeze.freezeFor(duration)
	x.c.net.Pause(m.host)
	x.wg.Go(func() {
		defer x.releaseMachine(i)
		time.Sleep(duration)
		x.c.net.Resume(m.host)
	})
	return true
}
