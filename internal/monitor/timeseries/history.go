package timeseries

import (
	"slices"
	"sync"
	"time"
)

const (
	// Every is the time from one row to the next.
	Every = 2 * time.Second
	// Span is for how long rows are kept.
	Span = 15 * time.Minute

	maxRows   = int(Span / Every)
	maxEvents = 200
)

// Totals are what a node has counted since its start.
type Totals struct {
	Reads, Writes int64
	Failed        int64 // answered 500 or more
	Missed        int64 // requests that missed a level or ran out of time
	Repaired      int64 // copies brought up to date, by reads, hints and exchanges
	Hints         int64 // kept for others now
	Latency       Latency
}

// Row is what a node did from one call of Add to the next.
type Row struct {
	End      int64   `json:"end"`  // unix milliseconds
	Took     int64   `json:"took"` // milliseconds
	Reads    int64   `json:"reads,omitempty"`
	Writes   int64   `json:"writes,omitempty"`
	Failed   int64   `json:"failed,omitempty"`
	Missed   int64   `json:"missed,omitempty"`
	Repaired int64   `json:"repaired,omitempty"`
	Hints    int64   `json:"hints,omitempty"`
	Latency  Latency `json:"latency,omitempty"`
}

// Event is something that an operator would want to know of.
type Event struct {
	Time int64  `json:"time"` // unix milliseconds
	Node string `json:"node"` // whom it is about, by name
	Kind string `json:"kind"`
	Text string `json:"text"` // goes on after the name
}

// Log holds the rows and events of one node.
type Log struct {
	mu     sync.Mutex
	last   Totals
	at     time.Time // of last; zero before the first Add
	rows   []Row
	events []Event
}

// Add ends a row. The first call only begins one.
func (l *Log) Add(now time.Time, t Totals) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b, began := l.last, l.at
	l.last, l.at = t, now
	if began.IsZero() {
		return
	}
	l.rows = keep(l.rows, maxRows, Row{
		End: now.UnixMilli(), Took: now.Sub(began).Milliseconds(),
		Reads: t.Reads - b.Reads, Writes: t.Writes - b.Writes, Failed: t.Failed - b.Failed,
		Missed: t.Missed - b.Missed, Repaired: t.Repaired - b.Repaired, Hints: t.Hints, Latency: t.Latency.since(b.Latency),
	})
}

// Note adds an event.
func (l *Log) Note(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = keep(l.events, maxEvents, e)
}

// Since returns what ended or happened after a time in unix milliseconds.
func (l *Log) Since(t int64) (rows []Row, events []Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// A clock that was set back leaves later times before earlier ones: those are told again.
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

// keep appends one to list and drops the oldest when there are more than most.
func keep[T any](list []T, most int, one T) []T {
	if len(list) == most {
		copy(list, list[1:])
		list = list[:most-1]
	}
	return append(list, one)
}
