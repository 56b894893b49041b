package nodecmd

import (
	"log/slog"

	"cartwheel/internal/base/threadlimit"
)

// fitDiskThreads returns how many threads may wait for the disk under a limit. It logs a warning if
// the store gets fewer threads than it could use.
func fitDiskThreads(limit threadlimit.Limit, cores int, log *slog.Logger) int {
	available := limit.Available()
	diskThreads := threadlimit.ForDisk(available, cores)
	log = log.With("source", limit.Source, "limit", limit.Max, "used_by_others", limit.UsedByOthers, "cores", cores)

	if recommended := threadlimit.Recommended(cores); available < recommended {
		budget := threadlimit.Divide(diskThreads, cores)
		log.Warn("reducing the concurrent disk accesses to fit the limit on threads; raise the limit for faster reads of cold data",
			"reads", budget.Reads, "opens", budget.Opens, "recommended_limit", limit.UsedByOthers+recommended)
	}

	if minimum := threadlimit.Minimum(cores); available < minimum {
		log.Warn("the limit on threads is so low that the node may crash under load; raise the limit, or lower GOMAXPROCS",
			"minimum_limit", limit.UsedByOthers+minimum)
	}
	return diskThreads
}
