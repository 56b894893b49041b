// Package charge makes the owners of keys pay for their part of a restore or a drop. One node
// coordinates such a job, but most of the work happens on the owners. The coordinator therefore
// charges each owner's repair throttle, and pauses for as long as the slowest owner asks. A cluster
// with more nodes thus runs the job faster, and a busy owner slows it down.
package charge

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/repair/throttle"
	"cartwheel/ring"
)

// callTimeout is how long a job waits for a member to accept a charge.
const callTimeout = 2 * time.Second

// receipt is the response to a request, which is a number of the throttle's units.
type receipt struct {
	Counted int           `json:"counted"` // the caller must charge the other units again
	Pause   time.Duration `json:"pause"`
}

var endpoint = rpc.Endpoint[int, receipt]{
	Kind: cluster.KindCharge, Data: rpc.NoObjects, Request: rpc.JSON[int](), Response: rpc.JSON[receipt](),
}

// Charger charges the throttles of members, and accepts their charges. All fields are required. It
// is safe for concurrent use, and its goroutines do not outlive a call.
type Charger struct {
	View     func() *cluster.View // returns nil before the ring is known
	Call     cluster.Call         // reaches any member, including this node
	Throttle *throttle.Throttle   // this node's throttle
}

// Register registers the handler that charges this node's throttle.
func (c *Charger) Register(server *rpc.Server) {
	endpoint.Handle(server, func(_ context.Context, _ string, units int) (receipt, error) {
		counted, pause := c.Throttle.CountReceived(units)
		return receipt{counted, pause}, nil
	})
}

// Owners charges one unit for each key to each of its owners, as [Charger.Members] does.
func (c *Charger) Owners(ctx context.Context, keys []ring.Key) error {
	v := c.View()
	if v == nil {
		return rpc.ErrNoRing
	}

	units := map[string]int{}
	for _, key := range keys {
		name := key.Name()
		for _, m := range v.Ring.Holders(v.Ring.Partition(name), v.N(name)) {
			if v.Usable(m) {
				units[v.UUID(m)]++
			}
		}
	}
	return c.Members(ctx, units)
}

// Members charges units to the members with the given UUIDs, and blocks until each throttle allows
// more work. This node pays for a member that does not accept its charge, because that member may
// run an older release. Members fails only if ctx does not leave enough time.
func (c *Charger) Members(ctx context.Context, units map[string]int) error {
	members := slices.Sorted(maps.Keys(units))
	results := rpc.FanOut(ctx, members, 0, func(ctx context.Context, member string) (struct{}, error) {
		return struct{}{}, c.chargeMember(ctx, member, units[member])
	})

	var errs []error
	for _, r := range results {
		errs = append(errs, r.Err)
	}
	return errors.Join(errs...)
}

func (c *Charger) chargeMember(ctx context.Context, member string, units int) error {
	call := rpc.LimitEachCall(c.Call, callTimeout)

	for units > 0 {
		r, err := endpoint.Call(ctx, call, member, units)
		if err != nil {
			return c.Throttle.Wait(ctx, units)
		}

		units -= r.Counted
		if err := timeutil.Sleep(ctx, r.Pause); err != nil {
			return err
		}
	}
	return nil
}
