package node

import (
	"cmp"
	"syscall"

	"cartwheel/internal/base/memlimit"
)

// A node with less than minParallelRepairMemory repairs only one partition at a time with each peer.
const minParallelRepairMemory = 512 << 20

// memoryBudgets divides the memory limit among the components.
func (c Config) memoryBudgets() memlimit.Budgets { return memlimit.Divide(c.Memory) }

// withMemoryBudgets returns c with the unset size limits of its components set to their memory
// budgets.
func (c Config) withMemoryBudgets() Config {
	b := c.memoryBudgets()
	setDefault(&c.Storage.CacheBytes, b.Cache)
	setDefault(&c.Storage.DigestBytes, b.Digests)
	if c.Storage.MemTableBytes == 0 {
		c.Storage.MemTableBytes = b.MemTable
		setDefault(&c.Storage.LargeMemTableBytes, b.LargeMemTable)
	}
	if c.Storage.MaxQueueBytes == 0 {
		c.Storage.MaxQueueBytes = b.Queue
		setDefault(&c.Storage.MaxLargeQueueBytes, b.LargeQueue)
	}
	setDefault(&c.Storage.LargeReads, b.LargeReads)
	setDefault(&c.Breaker.MaxBytes, b.PeerCalls)
	setDefault(&c.Quorum.MaxFollowUpBytes, b.Repairs)
	setDefault(&c.Quorum.MaxLargeWriteBytes, cmp.Or(b.LargeWrites, memlimit.MaxLargeWrites))
	setDefault(&c.AntiEntropy.HistoryBytes, b.History)
	setDefault(&c.AntiEntropy.IngestBytes, b.Ingest)
	// The repair of a partition holds several copies of its current object, whose size is unknown beforehand.
	if c.Memory > 0 && c.Memory < minParallelRepairMemory {
		setDefault(&c.AntiEntropy.Parallel, 1)
	}
	return c
}

// maxConns returns the number of client connections that both the limit on open files and the
// memory limit allow.
func (c Config) maxConns() int {
	if c.Memory == 0 {
		return connLimitFromRlimit()
	}
	return min(connLimitFromRlimit(), c.memoryBudgets().Connections)
}

// maxWatchers returns the number of clients that may follow a change feed. They keep their connections
// open, so a quarter of the connections is left for other requests.
func (c Config) maxWatchers() int { return max(1, c.maxConns()*3/4) }

// maxClientConns is the upper limit on the number of client connections.
const maxClientConns = 10_000

// connLimitFromRlimit returns the number of client connections that the process's limit on open
// files allows.
func connLimitFromRlimit() int {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return maxClientConns
	}
	return connLimitForFiles(files.Cur)
}

// connLimitForFiles returns the number of client connections for a limit of open files. Clients get
// half of the files, which leaves the rest for the store and for peers.
func connLimitForFiles(files uint64) int { return int(max(1, min(maxClientConns, files/2))) }
