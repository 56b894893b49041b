package timeseries

import (
	"slices"
	"sync"
	"time"
)

const (
	// Interval is the time between two rows.
	Interval = 2 * time.Second
	// Retention is the time for which rows are kept.
	Retention = 15 * time.Minute

	maxRows   = int(Retention / Interval)
	maxEvents = 200
)

// Totals holds a node's cumulative counters since its start.
type Totals struct {
	Reads, Writes int64
	Failed        int64 // responses with a status of 500 or more
	Missed        int64 // requests that failed to reach their quorum or timed out
	Repaired      int64 // replicas updated by read repair, hinted handoff or anti-entropy
	Hints         int64 // the number of hints stored now, which is not cumulative
	Latency       Histogram
}

// Row holds a node's activity between two calls of [Log.Add]. [Totals] explains the counters.
type Row struct {
	End      int64     `json:"end"`  // Unix milliseconds
	Duration int64     `json:"took"` // the length of the period in milliseconds
	Reads    int64     `json:"reads,omitempty"`
	Writes   int64     `json:"writes,omitempty"`
	Failed   int64     `json:"failed,omitempty"`
	Missed   int64     `json:"missed,omitempty"`
	Repaired int64     `json:"repaired,omitempty"`
	Hints    int64     `json:"hints,omitempty"`
	Latency  Histogram `json:"latency,omitempty"`
}

// Event is a change in a member's state that the web console shows to operators.
type Event struct {
	Time int64  `json:"time"` // Unix milliseconds
	Node string `json:"node"` // the name of the affected member
	Kind string `json:"kind"`
	Text string `json:"text"` // a phrase that follows the member's name
}

// Log holds the rows and events of one node. The zero value is an empty log, and a Log is safe for
// concurrent use.
type Log struct {
	mu     sync.Mutex
	last   Totals
	lastAt time.Time // when last was recorded; zero before the first Add
	rows   []Row
	events []Event
}

// Add appends a row with the difference between t and the totals of the previous call, and drops
// the oldest row if the log is full. The first call only records the starting totals.
func (l *Log) Add(now time.Time, t Totals) {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous, start := l.last, l.lastAt
	l.last, l.lastAt = t, now
	if start.IsZero() {
		return
	}
	l.rows = appendBounded(l.rows, maxRows, Row{
		End: now.UnixMilli(), Duration: now.Sub(start).Milliseconds(),
		Reads: t.Reads - previous.Reads, Writes: t.Writes - previous.Writes, Failed: t.Failed - previous.Failed,
		Missed: t.Missed - previous.Missed, Repaired: t.Repaired - previous.Repaired, Hints: t.Hints, Latency: t.Latency.subtract(previous.Latency),
	})
}

// AddEvent appends an event, and drops the oldest event if the log is full.
func (l *Log) AddEvent(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = appendBounded(l.events, maxEvents, e)
}

// Since returns the rows that ended and the events that occurred after t, oldest first. t is in
// Unix milliseconds.
func (l *Log) Since(t int64) (rows []Row, events []Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Search backwards, because the entries are not sorted by time if the clock was set back. Older
	// entries with later times may then be returned again.
	for i := len(l.rows); i > 0 && l.rows[i-1].End > t; i-- {
		rows = append(rows, l.rows[i-1])
	}
	for i := len(l.events); i > 0 && l.events[i-1].Time > t; i-- {
		events = append(events, l.events[i-1])
	}
	slices.Reverse(rows)
	slices.Reverse(events)
	return rows, events
}

// appendBounded appends item to list. If list already has limit elements, it first drops the oldest
// one in place.
func appendBounded[T any](list []T, limit int, item T) []T {
	if len(list) == limit {
		copy(list, list[1:])
		list = list[:limit-1]
	}
	return append(list, item)
}
