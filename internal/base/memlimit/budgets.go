package memlimit

const (
	mib = 1 << 20
	gib = 1 << 30

	// MinTotal is the smallest memory limit that an operator may set.
	MinTotal = 128 * mib
	// SafeTotal is the memory that a node needs with the smallest budgets. The budgets cannot
	// shrink further, because they must admit one object of 16 MiB.
	SafeTotal = 448 * mib

	// MaxLargeWrites is the highest value of Budgets.LargeWrites. It also applies to a node without a memory limit.
	MaxLargeWrites = 32 * mib

	// The request budgets grow linearly as the total goes from smallTotal to largeTotal.
	smallTotal = 512 * mib
	largeTotal = 4 * gib
)

// Budgets are the memory limits of a node's components. They are in bytes, except for LargeReads,
// Connections and Batches, which are counts. Zero selects the component's default.
type Budgets struct {
	Heap int64 // Go's soft memory limit; the rest is for the binary, sockets and Badger's mapped logs

	Cache, Digests, MemTable int64
	LargeMemTable            int64 // replaces MemTable while the disk has plenty of free space
	Queue                    int64 // operations that wait for the storage committer
	LargeQueue               int64 // the same for large operations, which count apart
	LargeReads               int   // concurrent reads of chunked objects

	Connections, Batches       int
	SocketBuffer               int // buffer size of a client socket; the kernel doubles it
	Headers, Bodies, Responses int64
	List                       int // pages of one sorted list

	PeerCalls, PeerResponses int64 // requests and responses that are queued for one peer
	LargeWrites              int64 // large values whose writes this node coordinates at one time
	Repairs                  int64 // objects that reads retain for read repair after they have responded
	Transfers                int64 // objects that peers have sent for repair
	Ingest                   int64 // objects that the copy of one partition gathers; up to eight copies run at once
	History                  int64 // names of recently written keys, from which other owners catch up
}

// Divide splits a node's memory limit of total bytes into budgets. All budgets are zero if total is
// zero.
//
// The budgets add up to less than total, because requests use more memory than is accounted for. A
// connection has stacks, buffers, TLS state and the first 64 KiB of a request or response body. A
// write holds its key's whole object until all replicas have responded.
func Divide(total int64) Budgets {
	if total <= 0 {
		return Budgets{}
	}
	spare := max(0, total-smallTotal)
	scale := func(least, most int64) int64 {
		return least + (most-least)*min(spare, largeTotal-smallTotal)/(largeTotal-smallTotal)
	}
	b := Budgets{
		Heap: max(total, SafeTotal/2) / 4 * 3,
		// The cache stays below a third of the total, because the garbage collector lets the heap
		// grow to twice the live data.
		Cache:      32*mib + spare/8 + max(0, total-largeTotal)/6,
		Digests:    8*mib + spare/32,
		Queue:      scale(8, 32) * mib,
		LargeQueue: scale(40, 192) * mib,
		LargeReads: int(scale(1, 8)),

		Connections: int(scale(512, 10_000)),
		Batches:     int(scale(4, 32)),
		Headers:     scale(8, 256) * mib,
		Bodies:      scale(24, 512) * mib,
		Responses:   scale(32, 256) * mib,
		List:        int(scale(2, 8)) * mib,

		PeerCalls:     scale(16, 64) * mib,
		PeerResponses: scale(8, 256) * mib,
		LargeWrites:   scale(8, MaxLargeWrites/mib) * mib,
		Repairs:       scale(4, 256) * mib,
		Transfers:     scale(8, 64) * mib,
		Ingest:        min(total/64, 64*mib),
		History:       min(total/64, 256*mib),
	}
	if total < gib {
		b.MemTable = 4 * mib
	}
	if total >= largeTotal {
		b.LargeMemTable = 32 * mib
	}
	// By default Linux gives a socket several MiB, and charges them to the container.
	if total < largeTotal/2 {
		b.SocketBuffer = 64 << 10
	}
	return b
}
