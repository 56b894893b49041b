package node

import "cartwheel/internal/base/memlimit"

// budgets returns what the parts may hold.
func (c Config) budgets() memlimit.Budgets { return memlimit.Divide(c.Memory) }

// withBudgets returns c with its budgets in those sizes of its parts that are zero.
func (c Config) withBudgets() Config {
	b := c.budgets()
	setDefault(&c.Storage.CacheBytes, b.Cache)
	setDefault(&c.Storage.DigestBytes, b.Digests)
	setDefault(&c.Storage.MemTableBytes, b.MemTable)
	setDefault(&c.Storage.MaxQueueBytes, b.Queue)
	setDefault(&c.Storage.LargeReads, b.LargeReads)
	setDefault(&c.Breaker.MaxBytes, b.PeerCalls)
	setDefault(&c.Quorum.MaxFollowUpBytes, b.Repairs)
	return c
}

// maxConns returns for how many connections of clients there are both files and memory.
func (c Config) maxConns() int {
	if c.Memory == 0 {
		return clientConns()
	}
	return min(clientConns(), c.budgets().Connections)
}
