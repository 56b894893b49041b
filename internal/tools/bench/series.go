package bench

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// series is the configurations that share one bucket, and so one N.
type series struct {
	bucket string
	n      int
	props  map[string]any
	cells  []result.Levels
}

// series assigns the configurations to buckets, whose names begin with prefix. Without Config.N, an entry of the matrix
// is measured with its own N, or else with the cluster's.
func (c Config) series(m Matrix, prefix string, cluster result.Cluster) ([]series, error) {
	ns, usual := c.N, min(cluster.N, cluster.Members)
	if len(ns) == 0 {
		m = slices.Clone(m)
		for i := range m {
			if m[i].N = cmp.Or(m[i].N, usual); !slices.Contains(ns, m[i].N) {
				ns = append(ns, m[i].N)
			}
		}
	}
	var all []series
	var errs []error
	for _, n := range ns {
		if n > cluster.Members {
			errs = append(errs, fmt.Errorf("bench: N=%d needs at least %d nodes, and the cluster has %d", n, n, cluster.Members))
			continue
		}
		cells, err := m.Cells(n)
		errs = append(errs, err)
		s := series{bucket: fmt.Sprintf("%s-n%d", prefix, n), n: n, cells: cells, props: map[string]any{"allow_mult": false}}
		if len(c.N) > 0 || n != usual {
			s.props["n_val"] = n
		}
		all = append(all, s)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if count := countCells(all); count > MaxCells {
		return nil, fmt.Errorf("bench: the run has %d configurations; the limit is %d", count, MaxCells)
	}
	return all, nil
}

func countCells(all []series) (count int) {
	for _, s := range all {
		count += len(s.cells)
	}
	return count
}
