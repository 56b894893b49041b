package stability

import (
	"time"

	"cartwheel/internal/monitor/health"
)

// maxEvents limits a timeline, which drops its oldest events when it is full.
const maxEvents = 500

// timeline holds the times of one kind of event, oldest first. Its methods do not modify it.
type timeline []time.Time

// recent returns the events within [health.StabilityWindow] of now. Events can lie in the future
// after the clock was set back, and must not keep a warning alive until the clock has caught up.
func (t timeline) recent(now time.Time) (events timeline) {
	for _, at := range t {
		if now.Sub(at).Abs() < health.StabilityWindow {
			events = append(events, at)
		}
	}
	return events
}

// with returns the recent events, followed by a new event.
func (t timeline) with(now time.Time) timeline {
	events := append(t.recent(now), now)
	return events[max(0, len(events)-maxEvents):]
}
