package register

import (
	"fmt"
	"strings"
)

type operation string

const (
	opGet    operation = "get"
	opPut    operation = "put"
	opCreate operation = "create" // If-None-Match: *
	opSwap   operation = "swap"   // If-Match with the version of the initial value
	opDelete operation = "delete"
)

// A modelValue is the body of a value. Each request writes a different one.
type modelValue uint8

const (
	noValue modelValue = iota
	initialValue
)

func valueOfRequest(i int) modelValue { return initialValue + 1 + modelValue(i) }

func valueOf(v *Value) modelValue {
	if v == nil {
		return noValue
	}
	return modelValue(v.Body[0])
}

func (v modelValue) String() string {
	switch v {
	case noValue:
		return "no value"
	case initialValue:
		return "the initial value"
	}
	return fmt.Sprint("the value of request ", int(v-valueOfRequest(0)))
}

// A valueSet has a bit for each modelValue.
type valueSet = set

// shortBallot fits a ballot of the model into a byte, and keeps the order.
func shortBallot(b Ballot) uint8 {
	if b&maxSequence >= 8 {
		panic("the scenario has too many proposals in a round")
	}
	return narrow(b.Round())<<3 | uint8(b&maxSequence)
}

// response is what a client learns.
type response struct {
	outcome Outcome
	value   modelValue // for a read
	version uint8      // for an applied write, as a short ballot
}

func responseOf(r Result) response {
	if r.Outcome == Applied {
		return response{outcome: Applied, version: shortBallot(Ballot(r.Version))}
	}
	return response{outcome: r.Outcome, value: valueOf(r.Value)}
}

// specify returns the response and the next value that a request has on a key that serves one request at a time.
func specify(op operation, request int, value modelValue) (response, modelValue) {
	switch {
	case op == opGet:
		return response{outcome: Read, value: value}, value
	case op == opCreate && value != noValue, op == opSwap && value != initialValue:
		return response{outcome: Refused}, value
	case op == opDelete && value == noValue:
		return response{outcome: NotFound}, value
	case op == opDelete:
		return response{outcome: Applied}, noValue
	}
	return response{outcome: Applied}, valueOfRequest(request)
}

// history is what the clients have seen. All attempts of a request count as one operation, and a request whose outcome is
// unknown never ends.
type history struct {
	begun, ended set
	endedBefore  [maxRequests]set // the requests that had ended when a request began
	responses    [maxRequests]response
}

type historyID uint16

func (h *history) begin(requests []int) {
	for _, r := range requests {
		if !h.begun.has(r) {
			h.begun, h.endedBefore[r] = h.begun|1<<r, h.ended
		}
	}
}

func (h *history) end(request int, r response) {
	if !h.ended.has(request) {
		h.ended, h.responses[request] = h.ended|1<<request, r
	}
}

func (m *model) updateHistory(w *world, update func(*history)) {
	h := m.historyOf[w.history]
	update(&h)
	w.history = m.internHistory(h)
}

func (m *model) internHistory(h history) historyID {
	return m.histories.id(h, func() valueSet {
		m.historyOf = append(m.historyOf, h)
		start := m.state(m.firstState)
		return m.finalValues(h, 0, valueOf(start.Value), shortBallot(Ballot(start.Version)))
	})
}

// finalValues tries all orders of the requests that are not yet placed, and returns the values with which the key can end.
// The result is empty if no order explains the responses with rising versions. A request that has not ended takes effect
// once or never, and a value with an expiry time may vanish at any point.
func (m *model) finalValues(h history, placed set, value modelValue, version uint8) (values valueSet) {
	if h.ended&^placed == 0 {
		values = 1 << value
	}
	if m.expires && value == initialValue {
		values |= m.finalValues(h, placed, noValue, version)
	}
	for i, op := range m.requests {
		if !(h.begun &^ placed).has(i) || h.endedBefore[i]&^placed != 0 {
			continue
		}
		want, next := specify(op, i, value)
		got := h.responses[i]
		if want.version = got.version; h.ended.has(i) && (got != want || got.outcome == Applied && got.version <= version) {
			continue
		}
		values |= m.finalValues(h, placed|1<<i, next, max(version, got.version))
	}
	return values
}

// violation checks the history of w. It also checks each value that a read with a whole round could return next.
func (m *model) violation(w *world) string {
	allowed := m.histories.values[w.history]
	if allowed == 0 {
		return "no order with rising versions explains " + m.describeHistory(w)
	}
	for n := range m.nodes {
		state := w.stores[n].state
		value := valueOf(m.state(state).Value)
		if allowed.has(int(value)) || w.isRecovering(n) {
			continue
		}
		var notHigher set // the nodes that can form a quorum in which n has the highest state
		for other := range m.nodes {
			if !w.isRecovering(other) && m.ballot(w.stores[other].state) <= m.ballot(state) {
				notHigher |= 1 << other
			}
		}
		for _, ring := range w.ringViews() {
			if p := &m.placements[ring]; p.owners.has(n) && p.isMet[notHigher] {
				return fmt.Sprintf("a round at %s would read %v after %s", nodeName(n), value, m.describeHistory(w))
			}
		}
	}
	return ""
}

func (m *model) describeHistory(w *world) string {
	h := m.historyOf[w.history]
	var parts []string
	for _, i := range h.begun.members() {
		text := "open"
		switch r := h.responses[i]; {
		case !h.ended.has(i):
		case r.outcome == Read:
			text = r.value.String()
		case r.outcome == Applied:
			text = fmt.Sprintf("applied as %d.%d", r.version>>3, r.version&7)
		default:
			text = "refused"
		}
		parts = append(parts, m.requestName(i)+": "+text)
	}
	return "[" + strings.Join(parts, "; ") + "]"
}
