package bench

import (
	"cmp"
	"context"
	"fmt"

	"cartwheel/internal/tools/bench/result"
)

// measureAll measures every configuration once in each round, so that a drift of the machine or of the
// cluster affects all configurations alike. It stops at the first error, and appends what it has
// measured until then to out.
func (r *Run) measureAll(ctx context.Context, groups []bucketGroup, out *result.Run) (err error) {
	byConfiguration := make([][]result.Cell, countConfigurations(groups))
	for r.round = 0; r.round < r.cfg.Count && err == nil; r.round++ {
		var cells []result.Cell
		cells, err = r.measureRound(ctx, groups, out.Cluster)
		for i, cell := range cells {
			byConfiguration[i] = append(byConfiguration[i], cell)
		}
	}

	for _, rounds := range byConfiguration {
		if len(rounds) > 0 {
			out.Cells = append(out.Cells, mergeRounds(rounds))
		}
	}
	return err
}

// roundSeed returns the seed of the current round. With one seed for all rounds, their range would hide
// the effect of the random choice of operations.
func (r *Run) roundSeed() uint64 { return r.cfg.Seed + uint64(r.round) }

// measureRound measures each configuration once. The first round also prepares the buckets. After an
// error, it returns the configurations that were completed.
func (r *Run) measureRound(ctx context.Context, groups []bucketGroup, cluster result.Cluster) (cells []result.Cell, err error) {
	for _, s := range groups {
		if r.round == 0 {
			if err := r.prepareGroup(ctx, s); err != nil {
				return cells, err
			}
		}

		for _, levels := range s.configurations {
			followsFault := len(r.cfg.During) > 0 && (r.round > 0 || len(cells) > 0)
			if followsFault {
				r.awaitRepair(ctx)
			}

			cell, err := r.measureWithProgress(ctx, s, cluster, levels)
			if err != nil {
				return cells, err
			}
			cells = append(cells, cell)
		}
	}
	return cells, nil
}

// measureWithProgress is like measureConfiguration. It also advances the progress, and names the result
// after its load if the run has several loads.
func (r *Run) measureWithProgress(ctx context.Context, s bucketGroup, cluster result.Cluster, levels result.Levels) (result.Cell, error) {
	name := cmp.Or(s.load.name, ConfigurationName(levels))
	r.withLock(func() {
		r.progress.Cell++
		r.progress.Name = name
		r.stages = &stageClock{}
	})
	defer r.withLock(func() { r.stages = nil })

	cell, err := r.measureConfiguration(ctx, s, cluster, levels)
	if err != nil {
		return cell, fmt.Errorf("measure %s: %w", name, err)
	}

	if s.load.name != "" {
		loaded := r.mainGroup(s)
		cell.Name = name
		cell.Load = new(r.describeLoad(s.load, loaded.bucket, loaded.props))
	}
	return cell, nil
}
