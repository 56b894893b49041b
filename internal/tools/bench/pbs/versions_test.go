package pbs

import (
	"math"
	"math/rand/v2"
	"testing"
)

// With constant legs, the result can be calculated by hand. A write is acknowledged every 10, and
// becomes visible on the other node 25 after its acknowledgement. Half of the reads therefore miss
// 2 versions, and half miss 3.
func TestVersionsByHand(t *testing.T) {
	m := Model{N: 2, R: 1, W: 1,
		Legs:  Legs{W: Constant(27), A: Constant(0), R: Constant(0), S: Constant(0)},
		Local: &Legs{W: Constant(2), A: Constant(0), R: Constant(0), S: Constant(0)},
	}
	got := predictVersions(m, Constant(8), 4)
	for k, want := range []float64{0, 0, 0.5, 1, 1} {
		if !withinNoise(got[k], want) {
			t.Errorf("at most %d missing with %v, want %v", k, got[k], want)
		}
	}
	// With client latency, reads arrive 5 later relative to the acknowledgement, so half of them
	// miss one version fewer.
	m.Client = Constant(2.5)
	got = predictVersions(m, Constant(3), 4) // A write is still acknowledged every 10 (3 + 2 + 5).
	for k, want := range []float64{0, 0, 1, 1, 1} {
		if !withinNoise(got[k], want) {
			t.Errorf("with clients: at most %d missing with %v, want %v", k, got[k], want)
		}
	}
}

// This test compares PredictVersions with a naive simulation, which places random reads on one long
// timeline of writes.
func TestVersionsAgainstTimeline(t *testing.T) {
	const writes, per = 60, 40
	heavy := mixture(0.8, exponential(1), exponential(0.05))
	pause := mixture(0.8, Constant(0.1), exponential(0.05)) // Most reads fall into the few long pauses.
	for _, m := range []Model{
		{N: 3, R: 1, W: 1, Legs: Legs{heavy, exponential(2), exponential(1), exponential(1)}},
		{N: 3, R: 2, W: 1, ReadAll: true, Legs: Legs{heavy, exponential(2), exponential(1), exponential(1)}},
		{N: 3, R: 1, W: 2, Legs: Legs{heavy, exponential(2), exponential(1), exponential(1)}, Local: &Legs{heavy, Constant(0), Constant(.1), Constant(.1)}},
	} {
		const most = 5
		counts, reads := [most + 2]float64{}, 0.0
		rng := rand.New(rand.NewPCG(3, 3))
		for range manyRounds / per {
			d := round{m: &m, rng: rng}
			d.drawCoordinators()
			var sent, acked [writes]float64
			var visible [writes][maxReplicas]float64
			now := 0.0
			for j := range writes {
				d.drawWrite()
				sent[j], visible[j] = now, d.visible
				acked[j] = now + d.commitTime()
				now = acked[j] + pause(rng)
			}
			for range per {
				at := acked[writes/2] + rng.Float64()*(acked[writes-2]-acked[writes/2])
				d.drawRead()
				known, seen := -1, -1
				for j := range writes {
					if acked[j] <= at {
						known = j
					}
					for _, i := range d.order[:m.R] {
						if sent[j]+visible[j][i] <= at+d.readAt[i] {
							seen = j
						}
					}
				}
				counts[min(max(known-seen, 0), most+1)]++
				reads++
			}
		}
		sum := 0.0
		for k, p := range predictVersions(m, pause, most) {
			sum += counts[k]
			// The tolerance is wide because the reads on one timeline are not independent.
			if naive := sum / reads; math.Abs(naive-p) > 0.025 {
				t.Errorf("R=%d W=%d: at most %d missing with %.4f, naive simulation %.4f", m.R, m.W, k, p, naive)
			}
		}
	}
}

func TestVersionProbabilitiesAreConsistent(t *testing.T) {
	for _, m := range []Model{{N: 3, R: 2, W: 2, Legs: disk}, {N: 3, R: 1, W: 3, Legs: yammer}, {N: 1, R: 1, W: 1, Legs: disk}} {
		if p := predictVersions(m, Constant(0), 0); p[0] != 1 {
			t.Errorf("N=%d R=%d W=%d: quorums overlap, and %v miss nothing", m.N, m.R, m.W, p[0])
		}
	}
	m := Model{N: 3, R: 1, W: 1, Legs: yammer}
	last := -1.0
	for k, p := range predictVersions(m, Constant(1), 10) {
		if p < last || p > 1 {
			t.Errorf("at most %d with %v after %v", k, p, last)
		}
		last = p
	}
	if slow := predictVersions(m, Constant(1e9), 0); slow[0] < 0.9999 {
		t.Errorf("between writes far apart %v miss nothing", slow[0])
	}
}

func predictVersions(m Model, pause Sampler, most int) []float64 {
	return PredictVersions(m, pause, most, manyRounds, 1)
}
