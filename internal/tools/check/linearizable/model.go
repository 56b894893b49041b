package linearizable

import "fmt"

// content is what a key holds. The zero value means that the key has no value.
type content struct {
	exists  bool
	value   string
	expires bool
	version uint64 // 0 until a response reveals the version of a write whose outcome is unknown
}

// register is the sequential specification of a key.
type register struct {
	content
	highest uint64 // the highest version so far
}

// observe returns the register after a client has seen the given version, or no value if the version is 0.
func (g register) observe(version uint64) (register, bool) {
	switch {
	case version == 0:
		return register{highest: g.highest}, !g.exists || g.expires
	case g.exists && g.version == 0 && version > g.highest:
		g.version, g.highest = version, version
	}
	return g, g.version == version
}

// apply returns the register after an operation, and reports whether the operation can have the result. A write whose
// outcome is unknown takes effect.
func (g register) apply(r Request, result Result) (_ register, ok bool) {
	switch {
	case result.Outcome == NotFound:
		g, ok = g.observe(0)
		return g, ok && r.Kind != Put
	case result.Outcome == Refused:
		g, ok = g.observe(result.Version)
		return g, ok && (r.IfAbsent && g.exists || r.IfVersion != 0 && r.IfVersion != g.version)
	case r.Kind == Get:
		g, ok = g.observe(result.Version)
		return g, ok && g.exists && g.value == result.Value
	}
	if ok = true; r.IfAbsent || r.IfVersion != 0 {
		g, ok = g.observe(r.IfVersion)
	}
	if !ok || r.Kind == Delete && !g.exists || result.Outcome == OK && result.Version <= g.highest {
		return g, false
	}
	next := register{highest: max(g.highest, result.Version)}
	if r.Kind == Put {
		next.content = content{exists: true, value: r.Value, expires: r.Expires, version: result.Version}
	}
	return next, true
}

// state is a node of the search for a linearization.
//
// Writes whose outcome is unknown never return, so a naive search would try every subset of them at every step. This search
// places such a write only where the next operation depends on it. The others are placed after the end of the history.
type state struct {
	register
	// speculative says that the latest operation is a write whose outcome is unknown. The registers are then those before
	// that write, and before the whole run of such writes.
	speculative           bool
	beforeLast, beforeRun register
	ended                 bool
}

// endOfHistory is the input of an artificial operation that starts after all responses.
type endOfHistory struct{}

// step returns the state after the operation with the given input, and reports whether that operation may come next.
func (s state) step(input any) (state, bool) {
	op, isRequest := input.(*Operation)
	if !isRequest || s.ended {
		return state{ended: true}, !s.speculative
	}
	next, ok := s.apply(op.request, op.result)
	if !ok {
		return s, false
	}
	if s.speculative {
		for _, earlier := range [...]register{s.beforeLast, s.beforeRun} {
			if without, ok := earlier.apply(op.request, op.result); ok && without.content == next.content {
				return s, false
			}
		}
	}
	switch {
	case op.result.IsDefinite():
		return state{register: next}, true
	case s.speculative:
		return state{register: next, speculative: true, beforeLast: s.register, beforeRun: s.beforeRun}, true
	}
	return state{register: next, speculative: true, beforeLast: s.register, beforeRun: s.register}, true
}

func (s state) String() string {
	switch {
	case s.ended:
		return "end of the history"
	case !s.exists:
		return fmt.Sprintf("no value, after version %d", s.highest)
	case s.version == 0:
		return fmt.Sprintf("%q, with a version above %d", s.value, s.highest)
	}
	return fmt.Sprintf("%q, version %d", s.value, s.version)
}
