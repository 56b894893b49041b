package quorum

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// maxSamples is the number of samples that are kept of each kind. A new sample replaces the
	// oldest one. The samples take 8 KiB and suffice for a 99th percentile.
	maxSamples = 1024
	// sampleWindow is the interval at which the sampling rate is adjusted, so that each window has
	// about samplesPerWindow samples. At a low request rate every reply is sampled, which costs
	// little. At a high rate the cost of sampling is bounded.
	sampleWindow     = 250 * time.Millisecond
	samplesPerWindow = 256
	maxShift         = 20 // samples about one operation in a million
)

// Latencies holds recent latencies of replica calls, as measured by this coordinator. It has up to
// 1024 samples of each kind. All replies are sampled at a low request rate, and about 1,000 reads
// and 1,000 writes per second at a high rate.
//
// A read is timed from the request until the object or digest arrives. A write is timed from its
// sending, which is also the start of the local commit, until its acknowledgement. Failures, hints
// and repairs are not sampled. LocalReads and LocalWrites are the calls to this node's replica.
type Latencies struct {
	Reads, Writes, LocalReads, LocalWrites Sampled
}

// Sampled holds the latency samples of one kind.
type Sampled struct {
	Times []time.Duration // oldest first, capped at 4.29 s, and owned by the caller
	// Of identifies the operation for each entry of Times. Local and remote samples with the same
	// number belong to the same read or write. The number has no other meaning, and may recur by
	// chance after 4.29 s.
	Of    []uint32
	Taken uint64 // total samples since the node started, including discarded ones
}

// Latencies returns the current samples. It takes microseconds and blocks no request. Samples that
// are recorded concurrently may be missing.
func (c *Coordinator) Latencies() Latencies {
	s := &c.samples
	return Latencies{
		Reads: s.reads.snapshot(), Writes: s.writes.snapshot(),
		LocalReads: s.localReads.snapshot(), LocalWrites: s.localWrites.snapshot(),
	}
}

// samples records the latencies of replica calls. Its zero value is ready to use. It is safe for
// concurrent use and has no lock, because every replica call passes through it.
type samples struct {
	readSampler, writeSampler              sampler
	reads, writes, localReads, localWrites sampleRing
}

// recordRead records the latency of a successful read, if the sampler selects it. local says
// whether this node's replica served the read.
func (s *samples) recordRead(err error, local bool, startedAt, now time.Duration) {
	switch {
	case err != nil || !s.readSampler.shouldSample(startedAt):
		return
	case local:
		s.localReads.add(startedAt, now-startedAt)
	default:
		s.reads.add(startedAt, now-startedAt)
	}
	s.readSampler.countSample(now)
}

// recordWrite records the latency of a successful write to an owner, if the sampler selects it. It
// ignores the write if hint is set. local says whether the owner is this node.
func (s *samples) recordWrite(w WriteReply, hint, local bool, startedAt, now time.Duration) {
	if w.Err != nil || hint || !s.writeSampler.shouldSample(startedAt) {
		return
	}
	if local {
		s.localWrites.add(startedAt, now-startedAt)
	} else {
		s.writes.add(startedAt, now-startedAt)
	}
	s.writeSampler.countSample(now)
}

// sampler selects one of every 2^shift operations, and adapts shift to the request rate.
type sampler struct {
	shift       atomic.Uint32
	taken       atomic.Uint32 // number of samples in the current window
	windowStart atomic.Int64  // start of the current window
}

// shouldSample reports whether to sample the operation that started at the given time. It hashes
// the start time, which is as good as a random number and, unlike a counter, needs no shared write.
// All replica calls of one write therefore get the same result, except while the rate is being
// adjusted.
//
// The first operation after an idle period is always sampled. Otherwise a sampling rate that was
// chosen under high load would take a long time to recover.
func (s *sampler) shouldSample(startedAt time.Duration) bool {
	const golden = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio, for Fibonacci hashing
	// A shift of 0 selects every operation, because shifting by 64 bits yields 0 in Go.
	return uint64(startedAt)*golden>>(64-s.shift.Load()) == 0 || startedAt-time.Duration(s.windowStart.Load()) > 2*sampleWindow
}

// countSample counts a sample, and adjusts the sampling rate at the end of a window.
func (s *sampler) countSample(now time.Duration) {
	taken := s.taken.Add(1)
	windowStart := s.windowStart.Load()
	// The CompareAndSwap lets only one of several concurrent callers adjust the rate.
	if now-time.Duration(windowStart) < sampleWindow || !s.windowStart.CompareAndSwap(windowStart, int64(now)) {
		return
	}
	s.taken.Store(0)
	// The window may have lasted longer than sampleWindow, so normalize the count.
	perWindow := uint64(taken) * uint64(sampleWindow) / uint64(now-time.Duration(windowStart))
	s.shift.Store(nextShift(s.shift.Load(), perWindow))
}

// nextShift returns the sampling shift for the next time window, given the number of samples taken
// in the last window. One in 2^shift operations is sampled. The shift stays the same while taken is
// between half and twice samplesPerWindow.
//
// For example, four times too many samples increase the shift by two, which divides the sampling
// rate by four.
func nextShift(shift uint32, taken uint64) uint32 {
	if taken >= 2*samplesPerWindow {
		return min(shift+uint32(bits.Len64(taken/samplesPerWindow))-1, maxShift)
	}
	for ; shift > 0 && taken < samplesPerWindow/2; shift-- {
		taken = max(2*taken, 1)
	}
	return shift
}

// sampleRing is a ring buffer of the latest maxSamples samples. The low 32 bits of an entry are the
// latency in nanoseconds, and the high 32 bits are the low half of the operation's start time.
type sampleRing struct {
	next  atomic.Uint64
	times [maxSamples]atomic.Uint64
}

// add stores a latency sample, overwriting the oldest one if the buffer is full. It packs the low
// 32 bits of startedAt and the clamped elapsed time into one atomic write, so that no reader sees a
// partial sample.
func (r *sampleRing) add(startedAt, elapsed time.Duration) {
	const longest = 1<<32 - 1
	r.times[(r.next.Add(1)-1)%maxSamples].Store(uint64(startedAt)<<32 | uint64(min(max(elapsed, 1), longest)))
}

// snapshot returns a copy of the samples in the buffer, oldest first.
func (r *sampleRing) snapshot() Sampled {
	taken := r.next.Load()
	kept := min(taken, maxSamples)
	s := Sampled{Taken: taken, Times: make([]time.Duration, 0, kept), Of: make([]uint32, 0, kept)}
	for i := taken - kept; i < taken; i++ {
		// An entry that was reserved but not yet written is either 0 or an older sample, which is
		// still valid.
		if v := r.times[i%maxSamples].Load(); v != 0 {
			s.Times = append(s.Times, time.Duration(uint32(v)))
			s.Of = append(s.Of, uint32(v>>32))
		}
	}
	return s
}
