package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
)

// updateRouting sets r.routing for the current ring, if the run is ring-aware. r.routing stays nil if the nodes have no
// routing table, or if no member is reachable at its advertised address. The load then goes to the targets.
func (r *Run) updateRouting(ctx context.Context) error {
	if !r.cfg.RingAware {
		return nil
	}
	routes, err := r.cfg.fetchRoutes(ctx)
	if _, rejected := errors.AsType[*client.StatusError](err); rejected {
		return nil // The node is older.
	}
	if err != nil {
		return fmt.Errorf("bench: read the routing table (--ring-aware=false does not need it): %w", err)
	}
	if r.checkedRing != routes.RingVersion {
		r.checkedRing, r.routing = routes.RingVersion, r.cfg.bucketAccess(nil, "").NewRouting(ctx, routes)
		if len(r.routing.Reachable()) == 0 {
			r.routing = nil
		}
	}
	return nil
}

// routedAccess returns access with the routing for the current ring, for a bucket with n_val n. Only the load uses such an
// access. The probes for stale reads and availability choose their coordinators themselves.
func (r *Run) routedAccess(ctx context.Context, access load.Access, n int) (load.Access, error) {
	err := r.updateRouting(ctx)
	access.Routing, access.N = r.routing, n
	return access, err
}

// coordinators returns all nodes that receive the load.
func (r *Run) coordinators() []node {
	nodes := r.cfg.targetNodes()
	if r.routing != nil {
		for _, m := range r.routing.Reachable() {
			if !slices.Contains(r.plan.addresses, m.HTTP) {
				nodes = append(nodes, r.cfg.memberNode(m))
			}
		}
	}
	return nodes
}
