package check

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"

	"cartwheel/client"
)

// chooseZone restricts the load to the zone of the first endpoint if the cluster's N counts per zone. Quorums, request ids
// and feed cursors then hold only within a zone, so a load on several zones would report false violations.
func (r *Run) chooseZone(ctx context.Context) error {
	if len(r.clients) == 1 {
		return nil
	}
	zones := make([]string, len(r.clients))
	var inZone []int
	for i, c := range r.clients {
		var status struct {
			Node    string
			PerZone bool `json:"per_zone"`
			Members []struct{ Name, Zone string }
		}
		err := r.retryWhileOverloaded(ctx, func() error { return c.GetJSON(ctx, "/cluster", nil, &status) })
		if e, ok := errors.AsType[*client.StatusError](err); ok && e.Status < http.StatusInternalServerError {
			return nil // A proxy may expose only the data routes. Loading all endpoints hides no violation.
		}
		if err != nil {
			return fmt.Errorf("check: read the cluster status from %s: %w", r.endpoints[i].name, err)
		}
		if !status.PerZone {
			return nil
		}
		for _, m := range status.Members {
			if m.Name == status.Node {
				zones[i] = m.Zone
			}
		}
		if zones[i] == zones[0] {
			inZone = append(inZone, i)
		}
	}
	if len(inZone) < len(zones) {
		r.info.Zone, r.inZone = zones[0], inZone
	}
	return nil
}

// rejectIneffectiveN returns an error if Config.N differs from an N per zone, which no bucket can override.
func (r *Run) rejectIneffectiveN(ctx context.Context) error {
	if r.cfg.N == 0 {
		return nil
	}

	status, err := r.retrying.Cluster(ctx)
	if e, ok := errors.AsType[*client.StatusError](err); ok && e.Status < http.StatusInternalServerError {
		return nil // A proxy may expose only the data routes. createBuckets still notices another n_val.
	}
	if err != nil {
		return fmt.Errorf("check: read the cluster status: %w", err)
	}

	if status.PerZone && status.N != r.cfg.N {
		return QuorumsError{fmt.Errorf("check: --n %d would have no effect, because all buckets of this cluster have N=%d per zone; omit --n",
			r.cfg.N, status.N)}
	}
	return nil
}

// pickLoadIndex returns the index of a random endpoint that receives the load.
func (r *Run) pickLoadIndex(rng *rand.Rand) int {
	if r.inZone == nil {
		return rng.IntN(len(r.endpoints))
	}
	return r.inZone[rng.IntN(len(r.inZone))]
}
