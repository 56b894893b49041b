package cluster

import "time"

// Clock is a component's only source of time for timestamps and expiry. Durations and deadlines use
// the monotonic clock of package time instead. The zero Clock trusts the machine's wall clock, and
// is for components that run outside a node.
type Clock struct {
	Source TimeSource
}

// TimeSource provides the time on which the members agree. Package clocks implements it.
type TimeSource interface {
	Now() time.Time
	Confirm() error
}

// Now returns the cluster's time. It does not block.
func (c Clock) Now() time.Time {
	if c.Source == nil {
		return time.Now()
	}
	return c.Source.Now()
}

// Confirm returns an error if Now may be wrong, in which case a request whose result depends on the
// time must fail. It blocks briefly if the node is about to find out.
func (c Clock) Confirm() error {
	if c.Source == nil {
		return nil
	}
	return c.Source.Confirm()
}
