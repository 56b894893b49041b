// Package linearizable records the operations on linearizable keys, and verifies with Porcupine that each key behaves like
// a single register with compare-and-set.
//
// A client calls [History.Begin] before the first attempt of a request, and [Operation.Record] after each attempt.
// [History.Check] applies these rules to each key separately:
//
//   - All attempts of a request are one operation, which takes effect once, between its start and its first definite result.
//   - A write whose outcome stays unknown may take effect at any time after its start, or never.
//   - A write whose attempts were all reported as not applied never takes effect.
//   - Every put and delete creates a higher version than all writes before it.
//   - A value with an expiry may vanish at any time, but cannot come back.
//
// The check is most sensitive if every put has a different value.
package linearizable

import (
	"fmt"
	"sync"
	"time"
)

// MaxOperationsPerKey is the number of operations after which a workload should retire a key. The cost of a check grows
// faster than the length of a key's history.
const MaxOperationsPerKey = 300

// Kind is the kind of a request.
type Kind uint8

const (
	Get Kind = iota
	Put
	Delete
)

// Request describes an operation. A write has at most one condition.
type Request struct {
	Key       string
	Kind      Kind
	Value     string // for a put
	Expires   bool   // the value has an expiry
	IfVersion uint64 // if not 0, the write requires this version
	IfAbsent  bool   // the write requires that the key has no value
}

func (r Request) String() string {
	text := [...]string{Get: "get", Put: fmt.Sprintf("put %q", r.Value), Delete: "delete"}[r.Kind]
	if r.Expires {
		text += " with expiry"
	}
	if r.IfAbsent {
		text += " if absent"
	}
	if r.IfVersion != 0 {
		text += fmt.Sprintf(" if version %d", r.IfVersion)
	}
	return text
}

// Outcome is what a client has learned from an attempt.
type Outcome uint8

const (
	Unknown    Outcome = iota // the attempt has failed, and a write may take effect nevertheless
	NotApplied                // the attempt has failed, and will never take effect
	OK                        // a get has found a value, or a write was applied
	NotFound                  // a get or a delete has found no value
	Refused                   // the condition of a write did not hold
)

// Result is the result of an attempt.
type Result struct {
	Outcome Outcome
	// Version is the version that a write has created, or that a get or a refused write has found. It is 0 if a refused write
	// has found no value.
	Version uint64
	Value   string // for a get
}

// IsDefinite reports whether the result settles its operation.
func (r Result) IsDefinite() bool { return r.Outcome >= OK }

func (r Result) String() string {
	text := [...]string{Unknown: "unknown", NotApplied: "not applied", OK: "ok", NotFound: "not found", Refused: "refused"}[r.Outcome]
	if r.Value != "" {
		text += fmt.Sprintf(", %q", r.Value)
	}
	if r.Version != 0 {
		text += fmt.Sprintf(", version %d", r.Version)
	}
	return text
}

// History holds the operations of all clients. The zero value is an empty history. It is safe for concurrent use.
type History struct {
	mu sync.Mutex
	// clock counts the starts and ends of operations. Unlike a time, it orders any two events.
	clock int64
	keys  map[string][]*Operation
}

// Operation is one request with all its attempts.
type Operation struct {
	history    *History
	client     int
	request    Request
	result     Result
	conflict   *Result // a definite result that differs from the first one
	attempts   int
	start, end int64 // of History.clock

	startedAt, endedAt time.Time // only for timelines
}

// Begin records that a client is about to send the first attempt of a request. Clients are numbered from 0. The outcome of
// the operation is unknown until an attempt is recorded.
func (h *History) Begin(client int, r Request) *Operation {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.keys == nil {
		h.keys = map[string][]*Operation{}
	}
	h.clock++
	op := &Operation{history: h, client: client, request: r, start: h.clock, startedAt: time.Now()}
	h.keys[r.Key] = append(h.keys[r.Key], op)
	return op
}

// Record adds the result of an attempt. Every attempt that was sent must be recorded before the history is checked. If a
// request is repeated after a definite result, any further definite result must be the same.
func (op *Operation) Record(r Result) {
	h := op.history
	h.mu.Lock()
	defer h.mu.Unlock()
	op.attempts++
	if op.result.IsDefinite() {
		if r.IsDefinite() && r != op.result {
			op.conflict = &r
		}
		return
	}
	// An attempt that was not applied says nothing about an earlier attempt.
	if r.Outcome != NotApplied || op.attempts == 1 {
		op.result = r
	}
	h.clock++
	op.end, op.endedAt = h.clock, time.Now()
}

// Count returns the number of operations on a key.
func (h *History) Count(key string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.keys[key])
}

// Timeline describes the operations on a key in the order of their starts, with times in seconds since origin.
func (h *History) Timeline(key string, origin time.Time) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var lines []string
	for _, op := range h.keys[key] {
		end := "       ?"
		if op.attempts > 0 {
			end = fmt.Sprintf("%8.3f", op.endedAt.Sub(origin).Seconds())
		}
		lines = append(lines, fmt.Sprintf("%8.3f %s %s", op.startedAt.Sub(origin).Seconds(), end, op.describe()))
	}
	return lines
}

func (op *Operation) describe() string {
	text := fmt.Sprintf("client %d: %v: %v", op.client, op.request, op.result)
	if op.attempts > 1 {
		text += fmt.Sprintf(" (%d attempts)", op.attempts)
	}
	return text
}

// CountUnknown returns the number of writes on a key that may take effect without a definite result, including the writes in
// flight. The search can take exponential time in this number.
func (h *History) CountUnknown(key string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, op := range h.keys[key] {
		if op.request.Kind != Get && !op.result.IsDefinite() && op.result.Outcome != NotApplied {
			n++
		}
	}
	return n
}
