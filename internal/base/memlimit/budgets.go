package memlimit

const (
	mib = 1 << 20
	gib = 1 << 30

	// Least is the smallest amount that an operator may name.
	Least = 128 * mib
	// Safe is what the smallest budgets need. They shrink no further, since one object of 16 MiB has to pass.
	Safe = 448 * mib

	// The budgets of requests grow evenly from scarce to plenty.
	scarce = 512 * mib
	plenty = 4 * gib
)

// Budgets are bounds of what the parts of a node hold, in bytes unless they count something. A zero is the part's own default.
type Budgets struct {
	Heap int64 // Go's soft limit; the rest is for the program, sockets and Badger's mapped logs

	Cache, Digests, MemTable int64
	Queue                    int64 // operations that wait for the committer
	LargeReads               int   // objects in chunks that are read at once

	Connections, Batches     int
	SocketBuffer             int // of a client's socket; the kernel doubles it
	Headers, Bodies, Answers int64
	List                     int // pages of one sorted list

	PeerCalls, PeerAnswers int64 // that wait for one peer
	Repairs                int64 // objects that reads keep after their answers
	Transfers              int64 // objects that the repair of peers has sent
}

// Divide returns the budgets of a node that may take total bytes. All are zero if total is.
//
// They add up to less than total, because requests hold more than is counted. A connection has stacks, buffers, TLS and the
// first 64 KiB of a body or an answer. A write has a copy of its object for each replica.
func Divide(total int64) Budgets {
	if total <= 0 {
		return Budgets{}
	}
	spare := max(0, total-scarce)
	between := func(least, most int64) int64 {
		return least + (most-least)*min(spare, plenty-scarce)/(plenty-scarce)
	}
	b := Budgets{
		Heap: max(total, Safe/2) / 4 * 3,
		// The cache stays below a third: the collector lets the heap grow to twice of what lives.
		Cache:      16*mib + spare/8 + max(0, total-plenty)/6,
		Digests:    8*mib + spare/32,
		Queue:      between(8, 32) * mib,
		LargeReads: int(between(1, 8)),

		Connections: int(between(512, 10_000)),
		Batches:     int(between(4, 32)),
		Headers:     between(8, 256) * mib,
		Bodies:      between(24, 512) * mib,
		Answers:     between(32, 256) * mib,
		List:        int(between(2, 8)) * mib,

		PeerCalls:   between(16, 64) * mib,
		PeerAnswers: between(8, 256) * mib,
		Repairs:     between(4, 256) * mib,
		Transfers:   between(8, 64) * mib,
	}
	// Memtables never grow beyond their default: the floor of free disk space follows them.
	if total < gib {
		b.MemTable = 4 * mib
	}
	// Linux gives a socket several MiB, and charges them to the container.
	if total < plenty/2 {
		b.SocketBuffer = 64 << 10
	}
	return b
}
