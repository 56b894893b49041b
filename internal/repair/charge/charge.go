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

type request struct {
	Units int `json:"units"`
	// AreWrites says that each unit will arrive as an ordinary write, which is then no client's.
	AreWrites bool `json:"writes,omitempty"`
}

type receipt struct {
	Counted int           `json:"counted"` // the caller must charge the other units again
	Pause   time.Duration `json:"pause"`
}

var endpoint = rpc.Endpoint[request, receipt]{
	Kind: cluster.KindCharge, Data: rpc.NoObjects, Request: rpc.JSON[request](), Response: rpc.JSON[receipt](),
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
	endpoint.Handle(server, func(_ context.Context, from string, q request) (receipt, error) {
		counted, pause := c.Throttle.CountReceived(q.Units)

		// The throttle never hears of the writes that this node coordinates for its own replica.
		if v := c.View(); q.AreWrites && v != nil && from != v.UUID(v.Self) {
			c.Throttle.ExpectWrites(counted)
		}
		return receipt{counted, pause}, nil
	})
}

// Owners charges one unit for the write of each key to each of its owners, as [Charger.Members] does.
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
	return c.chargeAll(ctx, units, true)
}

// Members charges units to the members with the given UUIDs, and blocks until each throttle allows
// more work. This node pays for a member that does not accept its charge.
// Members fails only if ctx does not leave enough time.
func (c *Charger) Members(ctx context.Context, units map[string]int) error {
	return c.chargeAll(ctx, units, false)
}

func (c *Charger) chargeAll(ctx context.Context, units map[string]int, areWrites bool) error {
	members := slices.Sorted(maps.Keys(units))
	results := rpc.FanOut(ctx, members, 0, func(ctx context.Context, member string) (struct{}, error) {
		return struct{}{}, c.chargeMember(ctx, member, request{units[member], areWrites})
	})

	var errs []error
	for _, r := range results {
		errs = append(errs, r.Err)
	}
	return errors.Join(errs...)
}

func (c *Charger) chargeMember(ctx context.Context, member string, q request) error {
	call := rpc.LimitEachCall(c.Call, callTimeout)

	for q.Units > 0 {
		r, err := endpoint.Call(ctx, call, member, q)
		if err != nil {
			return c.Throttle.Wait(ctx, q.Units)
		}

		q.Units -= r.Counted
		if err := timeutil.Sleep(ctx, r.Pause); err != nil {
			return err
		}
	}
	return nil
}
