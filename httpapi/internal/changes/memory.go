package changes

import (
	"slices"
	"sync"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// isLarge reports whether an event is too large for a slow client to keep in memory without a reservation.
func isLarge(e *feed.Event) bool { return e.Object.Size() > web.UncountedBytes }

func exceedsDefaultLimit(e *feed.Event) bool {
	return slices.ContainsFunc(e.Object.Siblings, func(s vclock.Sibling) bool { return len(s.Value) > valuesize.DefaultLimit })
}

// reservedBytes is the memory of a large event with one encoding.
func reservedBytes(e *feed.Event) int64 { return 2 * int64(e.Object.Size()) }

// eventMemory charges the large events that are being sent to the response budget. Watchers share their events, so an
// event is charged once, however many watchers send it. It is safe for concurrent use.
type eventMemory struct {
	limit int64 // leaves the rest of the budget to other responses

	mu       sync.Mutex
	reserved web.Reservation
	senders  map[*feed.Event]int
}

func (m *eventMemory) init(budget *web.Budget, limit int64) {
	m.reserved, m.limit, m.senders = budget.NewReservation(), limit, map[*feed.Event]int{}
}

// reserve reports whether the caller may keep the event until it calls release. A single event may exceed the limit, or it
// could never be sent.
func (m *eventMemory) reserve(e *feed.Event) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := reservedBytes(e); m.senders[e] == 0 {
		used := m.reserved.Size()
		if used > 0 && used+n > m.limit || !m.reserved.ResizeNow(used+n) {
			return false
		}
	}
	m.senders[e]++
	return true
}

func (m *eventMemory) release(e *feed.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.senders[e]--; m.senders[e] == 0 {
		delete(m.senders, e)
		m.reserved.ResizeNow(m.reserved.Size() - reservedBytes(e))
	}
}
