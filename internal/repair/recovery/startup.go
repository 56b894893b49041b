package recovery

import (
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/storage"
)

// Startup is what a starting node has found out about its store.
type Startup struct {
	// Expected is what the metadata files say about the store. It is nil if there never was a store.
	Expected *datadir.StoreInfo
	// LastRun identifies the last process that used the store, according to the store itself.
	LastRun uint64
	// CleanShutdown is true if that process shut down cleanly.
	CleanShutdown bool
	// RolledBack is true if the store ends before the commit with which that process shut down.
	RolledBack bool
	// Emptied is true if the store was missing or empty although Expected is set.
	Emptied bool
	// StateFileLost is true if StateFile is missing or older than the other metadata files.
	StateFileLost bool
}

// Diagnose returns the reason why all partitions have to be recovered, or "" if the store has all
// acknowledged writes. cause is the data loss to report, and is empty if nothing new was lost.
//
//	metadata files                           store                    result
//	there never was a store                  empty                    in sync
//	run 7 used it last                       written by run 7         in sync
//	run 7, with durability=os, was killed    written by run 7         recover: unclean stop
//	run 7 used it last                       a copy from run 5        recover: store lost
//	run 7 shut down at commit 90             run 7 up to commit 60    recover: store lost
//	run 7 used it last                       empty                    recover: store lost
func Diagnose(s Startup) (reason string, cause dataloss.Cause) {
	switch {
	case s.Emptied:
		return "the store is missing or empty", dataloss.StoreLost
	case s.RolledBack, s.Expected != nil && !s.Expected.IsCurrentStore(s.LastRun):
		return "the store has been restored or replaced since this node last ran", dataloss.StoreLost
	case s.Expected != nil && s.Expected.Durability == storage.OS.String() && !s.CleanShutdown:
		return "the node was not shut down cleanly, and with durability=os the most recent writes may be lost", dataloss.UncleanStop
	case s.StateFileLost:
		// The store is intact, and the incidents that made partitions recover are still recorded.
		return StateFile + " is missing or outdated, so the node cannot tell which partitions were still recovering when it last stopped", ""
	}
	return "", ""
}

// CheckStartup starts the recovery of all partitions if [Diagnose] finds a reason, and returns the
// data loss that the caller has to report, if any. It fails if it cannot record the recovery on
// disk, and the node must not start then.
func (g *Guard) CheckStartup(s Startup) (dataloss.Cause, error) {
	reason, cause := Diagnose(s)
	if reason == "" {
		return "", nil
	}
	g.log.Warn("recovering all partitions; the node serves no reads for a partition until anti-entropy has verified it", "why", reason)
	if err := g.file.addAllPartitions(); err != nil {
		return "", err
	}
	g.tracker.MarkAllRecovering()
	return cause, nil
}
