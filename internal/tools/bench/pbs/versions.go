package pbs

import "math/rand/v2"

// PredictVersions predicts the k-staleness of a key that one client writes repeatedly while another
// client reads it. The writer waits for pause after each acknowledgement, and reads start at times
// that are independent of the writes.
//
// Element k of the result, for k from 0 to maxK, is the probability that a read misses at most k of
// the versions that were acknowledged when the read started.
func PredictVersions(m Model, pause Sampler, maxK, rounds int, seed uint64) []float64 {
	c := writeSequence{round: round{m: &m, rng: rand.New(rand.NewPCG(seed, 1))}, pause: pause}
	probabilities, total := make([]float64, maxK+2), 0.0
	for range rounds {
		missed, weight := c.drawMissedVersions(maxK)
		probabilities[missed] += weight
		total += weight
	}
	sum := 0.0
	for k := range probabilities {
		sum += probabilities[k]
		probabilities[k] = min(sum/total, 1) // Rounding may push the last sum above 1.
	}
	return probabilities[:maxK+1]
}

// writeSequence draws the sequence of writes around one read.
type writeSequence struct {
	round
	pause Sampler
}

// drawMissedVersions simulates one read and returns how many acknowledged versions it misses, or
// maxK+1 if it misses more than maxK. The read's weight is the length of the interval between two
// acknowledgements in which it starts, because a random moment is more likely to fall into a long
// interval.
func (c *writeSequence) drawMissedVersions(maxK int) (versions int, weight float64) {
	c.drawCoordinators()
	c.drawRead()
	// At time 0, the client receives the acknowledgement of version 0. First draw the following
	// write, which the read may already see. The loop then goes back in time, starting with version
	// 0.
	sent := c.pause(c.rng) + c.drawClientLatency()
	c.drawWrite()
	weight = sent + c.commitTime() + c.drawAckToClient()
	arrives := c.rng.Float64()*weight + c.drawClientLatency()
	if sent+c.earliestFreshRead() <= arrives {
		return 0, weight
	}
	acknowledged := 0.0
	for k := range maxK + 1 {
		c.drawWrite()
		sent = acknowledged - c.drawAckToClient() - c.commitTime()
		if sent+c.earliestFreshRead() <= arrives {
			return k, weight
		}
		acknowledged = sent - c.drawClientLatency() - c.pause(c.rng)
	}
	return maxK + 1, weight
}
