package objects

import (
	"sync"
	"sync/atomic"
	"time"
)

// Turn tells a line when its result is the next one to be sent. Only that line may wait for memory, because the memory of a
// later line could not be released before the earlier lines have got theirs. A nil Turn has always begun.
type Turn struct {
	hasBegun atomic.Bool
	pending  sync.WaitGroup

	pausesTimeout bool // the time before the turn does not count against the line's timeout
}

// Init must be called before the line runs.
func (t *Turn) Init() { t.pending.Add(1) }

// Begin starts the turn. It must be called before anybody waits for the line, and may be called again.
func (t *Turn) Begin() {
	if !t.hasBegun.Swap(true) {
		t.pending.Done()
	}
}

func (t *Turn) isAhead() bool { return t != nil && !t.hasBegun.Load() }

// await blocks until the turn has begun, and returns the time by which the line's timeout must be extended.
func (t *Turn) await() time.Duration {
	if t == nil {
		return 0
	}

	start := time.Now()
	t.pending.Wait()
	if t.pausesTimeout {
		return time.Since(start)
	}
	return 0
}
