package linearizable

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"
)

// Limits bounds the search for each key. A zero field means no limit.
type Limits struct {
	Timeout time.Duration
	// Steps limits how often the search tries to place an operation. Unlike Timeout, it also works under a virtual clock.
	Steps int64
}

// Report is the result of [History.Check].
type Report struct {
	Keys       int
	Operations int // operations with a definite result
	Unknown    int // writes whose outcome has stayed unknown
	NotApplied int // writes that must not take effect
	Retried    int // operations with more than one attempt
	Violations []Violation
	Undecided  []string // the keys for which the search has reached its limits
}

// Violation describes a key whose history is not linearizable.
type Violation struct {
	Key    string
	Reason string

	info porcupine.LinearizationInfo
}

func (v Violation) String() string { return fmt.Sprintf("key %s: %s", v.Key, v.Reason) }

// Visualize writes a self-contained HTML page that shows the key's operations and their longest valid orders.
func (v Violation) Visualize(w io.Writer) error {
	return porcupine.Visualize(newModel(func() bool { return true }), v.info, w)
}

// Check verifies all keys, one after the other. Clients that record operations wait until it has returned.
func (h *History) Check(limits Limits) Report {
	h.mu.Lock()
	defer h.mu.Unlock()
	report := Report{Keys: len(h.keys)}
	for _, key := range slices.Sorted(maps.Keys(h.keys)) {
		report.checkKey(key, h.keys[key], h.clock, limits)
	}
	return report
}

// checkKey adds a key to the report. No operation has started or ended after now.
func (r *Report) checkKey(key string, operations []*Operation, now int64, limits Limits) {
	var history []porcupine.Operation
	var reason string
	for _, op := range operations {
		if op.attempts > 1 {
			r.Retried++
		}
		if op.conflict != nil && reason == "" {
			reason = fmt.Sprintf("one request has two results: %s, and later: %v", op.describe(), *op.conflict)
		}
		entry := porcupine.Operation{ClientId: op.client, Input: new(*op), Call: op.start, Return: op.end}
		switch {
		case op.result.IsDefinite():
			r.Operations++
		case op.request.Kind == Get:
			continue
		case op.result.Outcome == NotApplied:
			r.NotApplied++
			continue
		default:
			r.Unknown++
			entry.Return = now + 3
		}
		history = append(history, entry)
	}
	history = append(history, porcupine.Operation{Input: endOfHistory{}, Call: now + 1, Return: now + 2})

	var steps atomic.Int64
	exhausted := func() bool { return limits.Steps > 0 && steps.Load() > limits.Steps }
	model := newModel(func() bool { steps.Add(1); return !exhausted() })
	result, info := porcupine.CheckOperationsVerbose(model, history, limits.Timeout)
	switch {
	case reason != "":
	case result == porcupine.Ok:
		return
	case result == porcupine.Unknown || exhausted():
		r.Undecided = append(r.Undecided, key)
		return
	default:
		reason = "no order of the operations explains this response: " + firstUnexplained(history, info).describe()
	}
	r.Violations = append(r.Violations, Violation{Key: key, Reason: reason, info: info})
}

// firstUnexplained returns the operation with the earliest response that no valid order reaches. The history must not be
// linearizable.
func firstUnexplained(history []porcupine.Operation, info porcupine.LinearizationInfo) *Operation {
	firstMissing := func(order []int) (first porcupine.Operation) {
		placed := make([]bool, len(history))
		for _, i := range order {
			placed[i] = true
		}
		for i, entry := range history {
			if _, isRequest := entry.Input.(*Operation); isRequest && !placed[i] && (first.Input == nil || entry.Return < first.Return) {
				first = entry
			}
		}
		return first
	}
	furthest := firstMissing(nil)
	for _, order := range info.PartialLinearizations()[0] {
		if entry := firstMissing(order); entry.Return > furthest.Return {
			furthest = entry
		}
	}
	return furthest.Input.(*Operation)
}

// newModel returns the model of one key. Once mayStep returns false, the model rejects all operations, which ends the search.
func newModel(mayStep func() bool) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return state{} },
		Step: func(s, input, _ any) (bool, any) {
			if !mayStep() {
				return false, s
			}
			next, ok := s.(state).step(input)
			if !ok {
				return false, s
			}
			return true, next
		},
		DescribeState: func(s any) string { return s.(state).String() },
		DescribeOperation: func(input, _ any) string {
			if op, isRequest := input.(*Operation); isRequest {
				return fmt.Sprintf("%v: %v", op.request, op.result)
			}
			return "end"
		},
	}
}
