package bench

import (
	"context"
	"fmt"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/staleness"
)

// staleness measures stale reads with the quorums of a configuration whose load has run, and adds them to its result.
func (r *Run) staleness(ctx context.Context, access load.Access, members int, cell *result.Cell) error {
	ops := cell.Ops
	if len(cell.BeforeFaults) > 0 {
		ops = cell.BeforeFaults
	}
	found, err := staleness.Run(ctx, staleness.Config{
		Access: access, N: cell.Levels.N, R: cell.EffectiveR, W: cell.EffectiveW, Members: members,
		Cycle: micros(2 * ops[0].Latency.Mean), For: r.cfg.StalenessFor, Seed: r.cfg.Seed,
	})
	if err != nil {
		return fmt.Errorf("measure stale reads: %w", err)
	}
	cell.Staleness, cell.StaleReads = found, new(staleness.Immediate(found))
	return nil
}
