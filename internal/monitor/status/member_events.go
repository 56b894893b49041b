package status

import (
	"log/slog"
	"sync"
	"time"
)

// startupGrace is the time that a member has to appear after this node has started, before it is
// logged as down.
const startupGrace = 5 * time.Second

// Log messages about a member's state.
const (
	msgMemberDown     = "a member is down"
	msgMemberReadOnly = "a member is read-only"
	msgMemberHealthy  = "a member is healthy again"
	msgMemberRemoved  = "a member that was down has been removed or is being replaced"
)

// consoleEvents maps a log message to the event that the web console shows after the member's name.
var consoleEvents = map[string]struct{ kind, text string }{
	msgMemberDown:     {"away", "went down"},
	msgMemberReadOnly: {"fenced", "became read-only"},
	msgMemberHealthy:  {"back", "is healthy again"},
}

// memberState is the state of a member as this node sees it. The zero value means healthy.
type memberState struct{ down, unresponsive, readOnly bool }

// trackedMember is a member's last recorded state and the time at which the member entered it.
type trackedMember struct {
	memberState
	since   time.Time
	neverUp bool   // the member has been down ever since this node started
	warning string // the last warning about the member, or "" if none is outstanding
}

// transition returns the record that follows t when the member is observed in the given state, and
// the message to log, or "". Unresponsive members get no message here, because their circuit breakers
// log them.
func (t trackedMember) transition(state memberState, now time.Time) (trackedMember, string) {
	switch {
	case t.since.IsZero(): // This is the first observation.
		t = trackedMember{memberState: state, since: now, neverUp: state.down}
	case state != t.memberState:
		// Keep the warning, because a recovery is logged only after a warning.
		t = trackedMember{memberState: state, since: now, warning: t.warning}
	}
	warning := ""
	switch {
	case t.down && t.neverUp && now.Sub(t.since) < startupGrace:
	case t.down:
		warning = msgMemberDown
	case t.readOnly:
		warning = msgMemberReadOnly
	}
	if warning == t.warning {
		return t, ""
	}
	t.warning = warning
	if warning == "" {
		return t, msgMemberHealthy
	}
	return t, warning
}

// memberTracker remembers the state of each member, and reports changes to the log and the web
// console. It is safe for concurrent use.
type memberTracker struct {
	log         *slog.Logger
	recordEvent func(member, kind, text string)

	mu      sync.Mutex
	members map[string]trackedMember // by name
}

// recordState stores the current state of the named member and reports any change. A change of the
// local node goes only to the console, because its components log their own problems.
func (t *memberTracker) recordState(name string, isLocal bool, state memberState, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.members == nil {
		t.members = map[string]trackedMember{}
	}
	next, message := t.members[name].transition(state, now)
	t.members[name] = next
	if e, ok := consoleEvents[message]; ok {
		t.recordEvent(name, e.kind, e.text)
	}
	switch {
	case message == "" || isLocal:
	case message == msgMemberHealthy:
		t.log.Info(message, "member", name)
	default:
		t.log.Warn(message, "member", name)
	}
}

// forgetExcept drops all members that are not named in remaining. It logs the removal of each member
// that was logged as down, so that the warning does not appear to be outstanding.
func (t *memberTracker) forgetExcept(remaining map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, member := range t.members {
		if remaining[name] {
			continue
		}
		delete(t.members, name)
		if member.warning == msgMemberDown {
			t.log.Info(msgMemberRemoved, "member", name)
		}
	}
}

// get returns the last record of the named member, or the zero value.
func (t *memberTracker) get(name string) trackedMember {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.members[name]
}

// recordMemberStates updates the tracker with the current state of all members that have not been
// force-removed, and makes it forget all other nodes. The tracker reports changes to the log and
// the web console.
func (m *Monitor) recordMemberStates(now time.Time) {
	members, remaining := m.Status().Members, map[string]bool{}
	for _, member := range m.Ring().Members() {
		if member.Dead {
			continue
		}
		remaining[member.Name] = true
		if current, ok := members[member.UUID]; ok {
			state := memberState{down: !current.Alive, unresponsive: current.Silent, readOnly: current.StorageDown}
			m.members.recordState(member.Name, member.UUID == m.cfg.Self.UUID, state, now)
		}
	}
	m.members.forgetExcept(remaining)
}
