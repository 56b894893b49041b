package nodecmd

import (
	"cmp"
	"log/slog"
	"os"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/base/memlimit"
)

// effectiveMemoryLimit returns the node's memory limit in bytes: the requested limit, or the
// machine's default if that is 0, capped at the available memory. It returns 0 if no limit can be
// determined, and logs a warning for an unknown, capped or low limit.
func effectiveMemoryLimit(requested int64, m memlimit.Machine, log *slog.Logger) int64 {
	total := cmp.Or(requested, m.Default())
	if available := m.Available(); available > 0 && total > available {
		log.Warn("--memory exceeds the memory of this machine or container; using the available memory as the limit",
			"given", humanize.Bytes(total), "available", humanize.Bytes(available))
		total = available
	}
	switch {
	case total == 0:
		log.Warn("cannot detect how much memory this machine has; set --memory")
	case total < memlimit.SafeTotal:
		log.Warn("the memory limit is low, so the node may exceed it under heavy load",
			"memory", humanize.Bytes(total), "safe", humanize.Bytes(memlimit.SafeTotal))
	}
	return total
}

// limitHeap makes the garbage collector keep the heap within its share of total bytes, until stop
// is called. It does nothing if total is 0 or if the operator has set GOMEMLIMIT.
func limitHeap(total int64) (stop func()) {
	if total == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	return memlimit.LimitHeap(memlimit.Divide(total).Heap)
}
