package membership

import (
	"cmp"
	"context"
)

// Pace is what operators allow all members to copy, for changes of the ring and to mend copies.
type Pace struct {
	Paused bool    `json:"Paused"` // nothing
	Rate   float64 `json:"Rate"`   // objects per second of each member, once it is not paused; 0: no limit
}

// paceOrder is one word of an operator. The latest counts, and members tell each other of it whenever they talk. So one that
// was away learns it, and one that starts again; a restart of all at once forgets it.
type paceOrder struct {
	Pace
	Turn uint64 `json:"Turn"` // higher than that of each order known when this one was given
	By   string `json:"By"`   // uuid: two may be given at once
}

func (o paceOrder) after(other paceOrder) bool {
	return cmp.Or(cmp.Compare(o.Turn, other.Turn), cmp.Compare(o.By, other.By)) > 0
}

// Steer changes what may be copied. When it returns, all members that answer go by it.
func (c *Changer) Steer(ctx context.Context, change func(*Pace)) {
	ctx, cancel := context.WithTimeout(ctx, decideWithin)
	defer cancel()
	c.poll(ctx, false) // another member may have heard a later word
	c.mu.Lock()
	o := c.pace
	c.mu.Unlock()
	change(&o.Pace)
	o.Turn, o.By = o.Turn+1, c.cfg.Self
	c.obey(o)
	c.poll(ctx, false)
}

// obey goes by an order if it is the latest.
func (c *Changer) obey(o paceOrder) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !o.after(c.pace) {
		return
	}
	c.pace = o
	if c.cfg.Paced != nil {
		c.cfg.Paced(o.Pace)
	}
}
