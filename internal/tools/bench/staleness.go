package bench

import (
	"context"
	"fmt"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/staleness"
)

// measureStaleness measures stale reads with the quorums of a configuration, and stores the results
// in cell. The configuration's load must have run, because its mean latency determines the number
// of probes.
func (r *Run) measureStaleness(ctx context.Context, access load.Access, cluster result.Cluster, cell *result.Cell) error {
	ops := cell.Ops
	if len(cell.BeforeFaults) > 0 {
		ops = cell.BeforeFaults
	}
	measured, err := staleness.Run(ctx, staleness.Config{
		Access: access, N: cell.Replicas(cluster), R: cell.EffectiveR, W: cell.EffectiveW, Members: cluster.Members,
		Zoned: cell.Levels.IsZoned() || cell.Levels.PerZone, Overlap: cell.Overlap,
		Cycle: fromMicros(2 * ops[0].Latency.Mean), For: r.cfg.StalenessFor, Rate: r.cfg.Rate, Seed: r.roundSeed(),
	})
	if err != nil {
		return fmt.Errorf("measure stale reads: %w", err)
	}
	cell.Staleness = measured
	cell.StaleReads = new(staleness.ImmediateStaleReads(measured, access.Zones != nil))
	return nil
}
