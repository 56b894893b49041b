package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// An operator can give the bucket types counters and sets their own quorums. The benchmark moves those
// quorums into its configurations, and gives its bucket the ordinary defaults. The load, the probes, the
// names of the rows and the printed command then all have the same quorums.

// quorumDefaults has the properties with which only the parameters of a request determine its quorums.
var quorumDefaults = map[string]any{
	"r": "quorum", "w": "quorum", "pr": 0, "pw": 0, "node_confirms": 0, "sloppy_quorum": true,
}

// changedQuorum returns a quorum among the properties of a bucket type, or "" if it has its default.
func changedQuorum(props map[string]any, name string) string {
	value := fmt.Sprint(props[name])
	isDefault := props[name] == nil || value == fmt.Sprint(quorumDefaults[name])
	if name == "dw" {
		isDefault = props["dw_follows_w"] != false || value == "0"
	}

	if isDefault {
		return ""
	}
	return value
}

// replicasOfType returns the number of replicas with the properties of a bucket type, or 0 if unknown.
func (r *Run) replicasOfType(props map[string]any) int {
	n, _ := props["n_val"].(float64)
	return min(int(n), r.members)
}

// inheritTypeQuorums fills in what the matrix leaves open from the bucket type of the workload.
func (r *Run) inheritTypeQuorums(ctx context.Context, cluster result.Cluster) error {
	dataType := r.plan.workload.DataType()
	if dataType == "" {
		return nil
	}

	api, err := r.cfg.newClient(client.Config{Endpoints: r.cfg.Targets, TLS: r.cfg.TLS, Token: r.cfg.Token})
	if err != nil {
		return err
	}
	defer api.Close()

	props, err := api.TypeProperties(ctx, load.BucketType(dataType))
	if status, ok := errors.AsType[*client.StatusError](err); ok && status.Status == http.StatusNotFound {
		return nil // The run creates the type with the defaults.
	}
	if err != nil {
		return fmt.Errorf("bench: read the properties of the bucket type %s: %w", load.BucketType(dataType), err)
	}

	for i := range r.plan.matrix {
		entry := &r.plan.matrix[i]
		entry.mayRepeat = true // The entry may come to equal another one, which is no mistake of the user.
		for _, param := range quorumParams(&entry.Levels) {
			*param.value = cmp.Or(*param.value, changedQuorum(props, param.name))
		}

		choosesSloppy := entry.setsSloppy || len(r.cfg.Quorums) > 0
		if props["sloppy_quorum"] == false && !choosesSloppy {
			entry.Sloppy = false
		}

		if len(r.cfg.N) == 0 && !cluster.PerZone {
			entry.N = cmp.Or(entry.N, r.replicasOfType(props))
		}
	}
	return nil
}

// typeOverrides returns the properties that give a bucket the N of s and the default quorums, in a
// bucket type with the given properties.
func (r *Run) typeOverrides(s bucketGroup, typeProps map[string]any) map[string]any {
	overrides := map[string]any{}
	for name, value := range quorumDefaults {
		if changedQuorum(typeProps, name) != "" {
			overrides[name] = value
		}
	}
	if changedQuorum(typeProps, "dw") != "" {
		overrides["dw"] = 1 // A bucket cannot unset the dw of its type, but a write waits for the larger of w and dw.
	}

	inheritedN := r.replicasOfType(typeProps)
	inheritsOtherN := inheritedN != 0 && inheritedN != s.n && !s.configurations[0].PerZone
	if s.props["n_val"] != nil || inheritsOtherN {
		overrides["n_val"] = s.n
	}
	return overrides
}
