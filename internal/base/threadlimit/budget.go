package threadlimit

const (
	// fixedThreads allows for the work that does not grow with the number of requests: the runtime,
	// commits, two groups of eight blob writers, compactions and metadata files.
	fixedThreads = 32
	// A node's disk accesses get one of this many shares of the spare threads. Other processes under
	// the same limit can start or grow later, such as the other two nodes of a local cluster.
	shares = 3
	// minDiskThreads gives each part of a Budget at least one thread.
	minDiskThreads = 6
	// wantedOthers lets the store read as many blob files at once as it does without a limit.
	wantedOthers = 32
)

// Budget says how many threads of a store may wait for the disk. The parts are separate, so that a
// blob file in memory does not queue behind cold reads.
type Budget struct {
	Reads  int // reads into the page cache
	Opens  int // opens that find out whether a blob file is cold
	Others int // other accesses to blob files, and reads after an I/O error; 0 means unlimited
}

// wantedReads returns how many reads a machine keeps in flight. With a latency of 1 ms, 32 reads use
// 32,000 IOPS. More reads would only lengthen the disk's queue, in which commits wait too.
func wantedReads(cores int) int { return min(max(32, 8*cores), 256) }

func wantedDiskThreads(cores int) int { return 2*wantedReads(cores) + wantedOthers }

// Minimum returns the number of threads below which even the smallest Budget may not fit.
func Minimum(cores int) int { return cores + fixedThreads + minDiskThreads }

// Recommended returns the number of threads from which a node does not reduce its Budget.
func Recommended(cores int) int { return cores + fixedThreads + shares*wantedDiskThreads(cores) }

// ForDisk returns how many of the available threads may wait for the disk.
func ForDisk(available, cores int) int {
	spare := available - cores - fixedThreads
	return max(minDiskThreads, spare/shares)
}

// Divide returns the Budget for a result of ForDisk. If diskThreads is 0, there is no limit.
func Divide(diskThreads, cores int) Budget {
	wanted := wantedReads(cores)
	if diskThreads == 0 {
		return Budget{Reads: wanted, Opens: wanted}
	}

	total := max(diskThreads, minDiskThreads)
	reads := min(wanted, total*2/3)

	rest := total - reads
	keptForOthers := min(wantedOthers, rest/2)
	opens := min(wanted, rest-keptForOthers)
	return Budget{Reads: reads, Opens: opens, Others: rest - opens}
}
