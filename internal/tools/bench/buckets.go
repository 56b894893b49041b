package bench

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

const maxValueProperty = "max_value_bytes"

// bucketGroup is a group of configurations that have the same N and therefore share one bucket.
type bucketGroup struct {
	bucket         string
	n              int
	props          map[string]any
	configurations []result.Levels
	load           loadPlan // set by withLoads
}

// planGroups returns the groups that a run measures on the given cluster, each with its load.
func (c Config) planGroups(p plan, prefix string, cluster result.Cluster) ([]bucketGroup, error) {
	groups, err := c.groupByBucket(p.matrix, prefix, cluster)
	if err != nil {
		return nil, err
	}
	if p.sizes.ExceedsDefaultLimit() {
		for _, group := range groups {
			group.props[maxValueProperty] = float64(p.sizes.Max) // awaitProperties compares it with a decoded JSON number.
		}
	}
	return withLoads(groups, p.loads)
}

// groupByBucket expands the matrix and assigns its configurations to buckets, one for each N. The
// bucket names start with prefix. If c.N is empty, each entry of the matrix is measured with its
// own N, or else with the cluster's default. It fails if an N exceeds the number of members, if a
// configuration is invalid, or if there are more than MaxConfigurations.
func (c Config) groupByBucket(m Matrix, prefix string, cluster result.Cluster) ([]bucketGroup, error) {
	ns, defaultN := c.N, min(cluster.N, cluster.Members)
	m = slices.Clone(m)
	for i := range m {
		m[i].PerZone = cluster.PerZone
	}
	if len(ns) == 0 {
		for i := range m {
			if m[i].N = cmp.Or(m[i].N, defaultN); !slices.Contains(ns, m[i].N) {
				ns = append(ns, m[i].N)
			}
		}
	}
	var groups []bucketGroup
	var errs []error
	for _, n := range ns {
		if err := checkNPerZone(n, cluster); err != nil {
			errs = append(errs, err)
			continue
		}
		if n > cluster.Members {
			errs = append(errs, fmt.Errorf("bench: N=%d needs at least %d nodes, and the cluster has %d", n, n, cluster.Members))
			continue
		}
		possible, _ := m.possibleWith(n, ns)
		if len(possible) == 0 {
			continue
		}
		cells, err := possible.Configurations(n)
		errs = append(errs, err, checkZones(cells, cluster))
		s := bucketGroup{bucket: fmt.Sprintf("%s-n%d", prefix, n), n: n, configurations: cells, props: map[string]any{"allow_mult": false}}
		if len(c.N) > 0 || n != defaultN {
			s.props["n_val"] = n
		}
		groups = append(groups, s)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if count := countConfigurations(groups); count > MaxConfigurations {
		return nil, fmt.Errorf("bench: the run has %d configurations; the limit is %d", count, MaxConfigurations)
	}
	return groups, nil
}

func countConfigurations(groups []bucketGroup) (count int) {
	for _, s := range groups {
		count += len(s.configurations)
	}
	return count
}
