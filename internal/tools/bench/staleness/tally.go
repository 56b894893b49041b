package staleness

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// maxKeptTimes is the number of measured times that each prober keeps for each delay and kind of
// request.
const maxKeptTimes = 4096

// appendBounded appends a time in microseconds to times, unless times already has maxKeptTimes
// elements.
func appendBounded(times *[]float64, us float64) {
	if len(*times) < maxKeptTimes {
		*times = append(*times, us)
	}
}

func toMicros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// tally holds the observations of one prober. It is not safe for concurrent use, so the tallies are
// merged after the probers have stopped.
type tally struct {
	writes     int64
	bins       []delayBin      // indexed like run.delays
	missed     [maxK + 2]int64 // read counts by missed versions; the last is for more than maxK
	errors     map[string]int64
	gets, puts []float64 // request latencies in microseconds
	withinZone *tally    // the part of the reads that went to the zone of the write
}

// countStale returns the number of reads that missed an acknowledged write.
func (t *tally) countStale() (stale int64) {
	for _, b := range t.bins {
		stale += b.reads - b.fresh
	}
	for _, reads := range t.missed[1:] {
		stale += reads
	}
	return stale
}

// delayBin counts the reads whose actual delay was nearest to one of the intended delays.
type delayBin struct {
	reads, fresh int64
	totalDelay   time.Duration
	delays       []float64 // the actual delays in microseconds
}

// newTally returns an empty tally with the given number of bins, one for each tested delay between
// a write and its read.
func newTally(delays int) *tally {
	return &tally{bins: make([]delayBin, delays), errors: map[string]int64{}}
}

// add counts a read that was sent the time elapsed after its write was acknowledged, and records
// that delay. fresh says whether the read returned the write.
func (b *delayBin) add(elapsed time.Duration, fresh bool) {
	b.reads++
	if fresh {
		b.fresh++
	}
	b.totalDelay += elapsed
	appendBounded(&b.delays, toMicros(elapsed))
}

func (t *tally) merge(o *tally) {
	t.writes += o.writes
	for i := range t.bins {
		b, c := &t.bins[i], &o.bins[i]
		b.reads, b.fresh, b.totalDelay = b.reads+c.reads, b.fresh+c.fresh, b.totalDelay+c.totalDelay
		b.delays = append(b.delays, c.delays...)
	}
	for i, n := range o.missed {
		t.missed[i] += n
	}
	for kind, n := range o.errors {
		t.errors[kind] += n
	}
	t.gets, t.puts = append(t.gets, o.gets...), append(t.puts, o.puts...)
}

// nearestDelay returns the index of the element of delays that is closest to elapsed. The delays
// must be in ascending order.
func nearestDelay(delays []time.Duration, elapsed time.Duration) int {
	i, _ := slices.BinarySearch(delays, elapsed)
	if i == len(delays) || i > 0 && elapsed-delays[i-1] < delays[i]-elapsed {
		i--
	}
	return i
}

// encodeVersion returns a value of valueBytes bytes that starts with the version number. The number
// alone identifies the write, because each run has its own keys.
func encodeVersion(version int64) []byte {
	v := fmt.Appendf(make([]byte, 0, valueBytes), "%d;", version)
	return append(v, bytes.Repeat([]byte{'.'}, valueBytes-len(v))...)
}

// decodeVersion returns the version number in a value from encodeVersion, or 0 for any other value.
func decodeVersion(value []byte) int64 {
	number, _, _ := bytes.Cut(value, []byte(";"))
	v, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil {
		return 0
	}
	return v
}
