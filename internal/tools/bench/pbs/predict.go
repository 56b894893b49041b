package pbs

import (
	"math/rand/v2"
	"slices"
	"sort"
)

// Prediction holds the results of simulating a Model.
type Prediction struct {
	fresh         []float64 // per round, the delay from which a read is fresh; sorted
	reads, writes []float64 // per round, the latencies at the coordinator; sorted
}

// Predict simulates the given number of rounds, each with one write and one read. Each drawn
// latency takes about 0.3 µs.
func Predict(m Model, rounds int, seed uint64) *Prediction {
	p := &Prediction{fresh: make([]float64, rounds), reads: make([]float64, rounds), writes: make([]float64, rounds)}
	d := round{m: &m, rng: rand.New(rand.NewPCG(seed, 0))}
	for i := range rounds {
		d.drawCoordinators()
		d.drawWrite()
		d.drawRead()
		committed, ackToClient, readToNode := d.commitTime(), d.drawAckToClient(), d.drawClientLatency()
		p.fresh[i] = d.earliestFreshRead() - committed - ackToClient - readToNode
		p.reads[i], p.writes[i] = d.readLatency(), committed
	}
	slices.Sort(p.fresh)
	slices.Sort(p.reads)
	slices.Sort(p.writes)
	return p
}

// Fresh returns the probability that a read is fresh if it is sent a time t after the write was
// acknowledged. If the model has a Client latency, t is measured at the client.
func (p *Prediction) Fresh(t float64) float64 { return fractionAtMost(p.fresh, t) }

// ReadTime returns the median latency of a read, as seen by its coordinator.
func (p *Prediction) ReadTime() float64 { return p.reads[len(p.reads)/2] }

// WriteTime returns the median time from sending a write to the replicas until the coordinator has
// W acknowledgements.
func (p *Prediction) WriteTime() float64 { return p.writes[len(p.writes)/2] }

// fractionAtMost returns the fraction of the sorted values that are at most v.
func fractionAtMost(sorted []float64, v float64) float64 {
	n := sort.Search(len(sorted), func(i int) bool { return sorted[i] > v })
	return float64(n) / float64(len(sorted))
}
