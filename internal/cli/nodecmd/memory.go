package nodecmd

import (
	"cmp"
	"log/slog"
	"os"

	"cartwheel/internal/base/memlimit"
)

// fitMemory returns the memory of a node that was given so much, or 0 for nothing.
func fitMemory(given int64, m memlimit.Machine, log *slog.Logger) int64 {
	total := cmp.Or(given, m.Default())
	if whole := m.Whole(); whole > 0 && total > whole {
		log.Warn("--memory exceeds the memory of this machine or container; using the available memory as the limit", "given", memlimit.Format(total), "available", memlimit.Format(whole))
		total = whole
	}
	switch {
	case total == 0:
		log.Warn("cannot detect how much memory this machine has; set --memory")
	case total < memlimit.Safe:
		log.Warn("the memory limit is low, so the node may exceed it under heavy load", "memory", memlimit.Format(total), "safe", memlimit.Format(memlimit.Safe))
	}
	return total
}

// limitHeap makes Go's collector keep to a node's memory, unless the operator has told it otherwise.
func limitHeap(total int64) (stop func()) {
	if total == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	return memlimit.LimitHeap(memlimit.Divide(total).Heap)
}
