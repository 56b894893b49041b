package sim

import (
	"sync"

	"cartwheel/internal/model/register"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// dotLog checks that no two writes of a key share a dot. It sees every sibling that any store commits
// to a local record, so it finds a reused dot even if no client reads either write, or if a lost disk
// would excuse the loss. It is safe for concurrent use.
type dotLog struct {
	errorf func(format string, args ...any)

	mu     sync.Mutex
	writes map[storedDot]dotWrite
	reused map[string]bool // the keys that have been reported
}

type storedDot struct {
	key string
	dot vclock.Dot
}

// dotWrite identifies a write. The time distinguishes writes without a request id.
type dotWrite struct {
	id   vclock.RequestID
	time vclock.Time
}

func newDotLog(errorf func(format string, args ...any)) *dotLog {
	return &dotLog{errorf: errorf, writes: map[storedDot]dotWrite{}, reused: map[string]bool{}}
}

func (l *dotLog) observer() storage.Observer {
	return storage.Observer{Committed: l.check, AcceptsStubs: true}
}

func (l *dotLog) check(change storage.Change, _, after vclock.Object) {
	if register.Is(after) {
		return // A linearizable key has ballots instead of dots.
	}
	key := change.Key.Name

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range after.Siblings {
		write := dotWrite{s.RequestID, s.Time}
		earlier, isKnown := l.writes[storedDot{key, s.Dot}]
		l.writes[storedDot{key, s.Dot}] = write

		if isKnown && earlier != write && !l.reused[key] {
			l.reused[key] = true
			l.errorf("key %q: the stores have the dot %v for two writes, %x at time %v and %x at time %v",
				key, s.Dot, earlier.id[:], earlier.time, write.id[:], write.time)
		}
	}
}
