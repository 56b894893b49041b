package scan

import "math"

// A read with a limit asks each stream only for its share of the names, and the stream then
// pauses. If the merge uses up any share, all streams resume together and ask for the whole limit.
// Shares that are too small therefore cost one more round trip, and never change the result.

const (
	// A share exceeds the expected number of names by shareDeviations standard deviations and by
	// spareNames. The spare names cover small shares, whose distribution has a longer tail, and the
	// name that the merge must see beyond the last name that it takes from a stream.
	shareDeviations = 4
	spareNames      = 3
	// recordsPerLiveKey allows for the deleted keys in a stream that has them.
	recordsPerLiveKey = 4
)

// typicalRowBytes sizes the first page, so that a share of typical rows needs one request.
func (m mode) typicalRowBytes() int {
	if m.hasValues() {
		return 1 << 10
	}
	return 64
}

// shareOfLimit returns how many names a stream almost certainly needs to deliver at most, if it reads
// the given fraction of the partitions. Keys are hashed to partitions, so the stream's part of the
// first limit keys has a binomial distribution, however similar their names are.
func shareOfLimit(limit int, fraction float64, m mode) int {
	expected := float64(limit) * fraction
	if m.hasDeleted() {
		expected *= recordsPerLiveKey
	}

	deviation := math.Sqrt(expected * (1 - fraction))
	return min(limit, int(expected+shareDeviations*deviation)+spareNames)
}

// namesPerWalk returns how many names a member takes from a partition after one seek, for a page of
// at most maxNames names. A seek costs as much as several names, so the result is one standard
// deviation above the average, and most partitions need no second seek.
func namesPerWalk(maxNames, partitions int) int {
	average := float64(maxNames) / float64(partitions)
	return min(maxNames, int(average+math.Sqrt(average))+1)
}

// assignShare gives an unstarted stream its share of the names that the read still wants.
func (s *stream) assignShare() {
	fraction := float64(len(s.partitions)) / float64(len(s.run.open))
	s.shareLeft = shareOfLimit(s.run.remaining, fraction, s.mode)
}

// spendShare counts the names of a page, and reports whether they complete the stream's share.
func (s *stream) spendShare(names int) (isComplete bool) {
	hadShare := s.shareLeft > 0
	s.shareLeft = max(0, s.shareLeft-names)
	return hadShare && s.shareLeft == 0
}

// resumeStreams ends the current and future pauses of the run's streams.
func (r *run) resumeStreams() {
	select {
	case <-r.resumed:
	default:
		close(r.resumed)
	}
}
