package pbs

import (
	"math/rand/v2"
	"slices"
	"sort"
)

// Prediction is what a model says.
type Prediction struct {
	fresh         []float64 // time after the acknowledgement from which on a read is fresh, sorted; one per round
	reads, writes []float64 // how long they took, sorted
}

// Predict draws that many rounds. It takes some 0.3 us for each leg drawn.
func Predict(m Model, rounds int, seed uint64) *Prediction {
	p := &Prediction{fresh: make([]float64, rounds), reads: make([]float64, rounds), writes: make([]float64, rounds)}
	d := round{m: &m, rng: rand.New(rand.NewPCG(seed, 0))}
	for i := range rounds {
		d.drawCoordinators()
		d.write()
		d.read()
		committed, known, asked := d.commit(), d.relay(), d.client()
		p.fresh[i] = d.freshFrom(d.visible[:]) - committed - known - asked
		p.reads[i], p.writes[i] = d.readTook(), committed
	}
	slices.Sort(p.fresh)
	slices.Sort(p.reads)
	slices.Sort(p.writes)
	return p
}

// Fresh returns the probability that a read is fresh that is sent at t after the
// acknowledgement of the write; by the client, where the model has one.
func (p *Prediction) Fresh(t float64) float64 { return share(p.fresh, t) }

// ReadTime returns the median time of a read, as seen by its coordinator.
func (p *Prediction) ReadTime() float64 { return p.reads[len(p.reads)/2] }

// WriteTime returns the median time from sending a write to the replicas until its coordinator has the
// acknowledgements.
func (p *Prediction) WriteTime() float64 { return p.writes[len(p.writes)/2] }

// share returns which share of the sorted values is at most v.
func share(sorted []float64, v float64) float64 {
	n := sort.Search(len(sorted), func(i int) bool { return sorted[i] > v })
	return float64(n) / float64(len(sorted))
}
