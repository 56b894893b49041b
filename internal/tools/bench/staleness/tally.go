package staleness

import (
	"bytes"
	"fmt"
	"sort"
	"strconv"
	"time"
)

// keptTimes of each delay and kind are remembered, by each client.
const keptTimes = 4096

func keep(times *[]float64, us float64) {
	if len(*times) < keptTimes {
		*times = append(*times, us)
	}
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// tally is what one client saw. It is not safe for concurrent use; tallies of several clients
// are merged when these have ended.
type tally struct {
	writes     int64
	bins       []bin               // by delay
	missed     [versions + 2]int64 // reads by how many versions they missed; the last element: more
	errors     map[string]int64
	gets, puts []float64 // how long requests took, in microseconds
}

// bin is what became of the reads after about one delay.
type bin struct {
	reads, fresh int64
	waited       time.Duration // sum
	delays       []float64     // those that really passed
}

func newTally(delays int) *tally {
	return &tally{bins: make([]bin, delays), errors: map[string]int64{}}
}

func (b *bin) add(passed time.Duration, fresh bool) {
	b.reads++
	if fresh {
		b.fresh++
	}
	b.waited += passed
	keep(&b.delays, micros(passed))
}

func (t *tally) merge(o *tally) {
	t.writes += o.writes
	for i := range t.bins {
		b, c := &t.bins[i], &o.bins[i]
		b.reads, b.fresh, b.waited = b.reads+c.reads, b.fresh+c.fresh, b.waited+c.waited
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

// nearest returns the bin for a wait that was meant to be one of the delays and became passed.
func nearest(delays []time.Duration, passed time.Duration) int {
	i := sort.Search(len(delays), func(i int) bool { return delays[i] >= passed })
	if i == len(delays) || i > 0 && passed-delays[i-1] < delays[i]-passed {
		i--
	}
	return i
}

// value returns a value that says which version it is. Keys are a run's own, so a number is enough.
func value(version int64) []byte {
	v := fmt.Appendf(make([]byte, 0, valueBytes), "%d;", version)
	return append(v, bytes.Repeat([]byte{'.'}, valueBytes-len(v))...)
}

// versionOf returns that of a value; 0 if it has none.
func versionOf(value []byte) int64 {
	number, _, _ := bytes.Cut(value, []byte(";"))
	v, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil {
		return 0
	}
	return v
}
