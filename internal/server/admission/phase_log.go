package admission

import (
	"fmt"
	"log/slog"
	"time"
)

// This file logs each change of a gate's phase. It decides nothing.

// reason says why a gate has entered its phase.
type reason string

const (
	noReason reason = ""

	mostClientsGiveUp  reason = "most clients give up"
	giveUpsUnderLimit  reason = "clients give up although the limit lowers the latency"
	giveUpsWithoutCPU  reason = "clients give up, and the node lacks CPU time"
	queueStaysFull     reason = "the queue stays full"
	queueTakesAllConns reason = "the queue has taken all connections"
	periodHasEnded     reason = "the period of refusals has ended"
	nothingIsRefused   reason = "no request has been refused recently"
	excessHasEnded     reason = "the demand has stopped growing"
	limitIsUnused      reason = "no request waits for the limit"
	limitDoesNotHelp   reason = "the limit does not lower the latency"
)

func (p phase) String() string {
	return [...]string{"waiting", "trying", "refusing", "probing"}[p]
}

// phaseChange describes a gate that has just changed its phase.
type phaseChange struct {
	kind     Kind
	isOfKey  bool
	from, to phase
	reason   reason

	running, waiting int
	median, usual    time.Duration
}

// notePhase prepares a log line for unlock if the gate has left the given phase.
func (c *Controller) notePhase(g *gate, before phase) {
	if g.state.phase == before {
		return
	}

	c.unlogged = append(c.unlogged, phaseChange{
		kind:    g.kind,
		isOfKey: g.key != NoKey,
		from:    before,
		to:      g.state.phase,
		reason:  g.state.reason,
		running: g.running,
		waiting: g.queue.Len(),
		median:  g.reading.median,
		usual:   g.baseline.usual(),
	})
}

// log puts the gate and the phases into the message, because a node logs only a few lines per minute
// for each message. That bounds the lines of many hot keys, and they cannot hide those of a lane.
func (p phaseChange) log(logger *slog.Logger) {
	subject := p.kind.String() + " requests"
	if p.isOfKey {
		subject += " for a hot key"
	}

	message := fmt.Sprintf("admission of %s changed from %s to %s", subject, p.from, p.to)
	logger.Info(message, "reason", string(p.reason), "running", p.running, "waiting", p.waiting,
		"latency", p.median.Round(time.Millisecond), "usual_latency", p.usual.Round(time.Millisecond))
}
