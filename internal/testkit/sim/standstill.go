package sim

import (
	"sync"
	"time"
)

// A standstill is a process that does nothing for a while, as one that is stopped by a signal, swapped
// out or in a virtual machine that is moved: it runs on later as if nothing had been. Here no
// goroutine can be stopped, so all that it shares with the world is held: its packets and streams
// ([memnet.Net.Pause]), what it stores, and what it answers. Then they come all at once.
//
// What is not covered: its timers fire in time, not late and together. So a node that wakes up has
// given up already what timed out meanwhile, where a real one may first read what came in. And its
// goroutines see an even clock, so code that takes a jump of it for something else is not tried.
type standstill struct {
	mu    sync.Mutex
	until time.Time
}

// longestStandstill is so short that a commit which is held up does not count as a hung disk.
const longestStandstill = hungAfter - time.Second

func (s *standstill) begin(length time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until = time.Now().Add(length)
}

// pass returns when the process runs.
func (s *standstill) pass() {
	s.mu.Lock()
	left := time.Until(s.until)
	s.mu.Unlock()
	time.Sleep(left) // it may crash meanwhile, but not stand still again
}

// freeze lets a process stand still.
func (x *nemesis) freeze() bool { return x.freezeAt(x.rng.IntN(len(x.c.machines))) }

func (x *nemesis) freezeAt(i int) bool {
	if !x.claim(i) {
		return false
	}
	m, length := x.c.machines[i], time.Duration(x.rng.Int64N(int64(longestStandstill)))
	x.log("%s stands still for %v", m.host, length)
	m.disk.still.begin(length)
	x.c.net.Pause(m.host)
	x.wg.Go(func() {
		defer x.release(i)
		time.Sleep(length)
		x.c.net.Resume(m.host)
	})
	return true
}
