package main

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"
)

// plan describes the systems, the load and the schedule of a comparison.
type plan struct {
	systems          []*system
	ops              []string // the operations to measure; nil selects all
	clients          int
	keys             int
	largerKeyCounts  []int // the additional numbers of keys to measure, ascending
	valueBytes       int
	large            LargeSettings
	batches          BatchSettings
	warmUp           time.Duration
	trialDuration    time.Duration
	tailDuration     time.Duration // 0 skips the tail phase
	linearizableOnly bool          // skips all other operations
	batchesOnly      bool          // skips all other phases
	feedOnly         bool          // measures the change feed instead of all operations
	feed             FeedSettings
	failuresOnly     bool // measures latency while one server fails, instead of all operations
	failures         failureSettings
	rounds           int
	trials           int    // per operation and round
	dir              string // the parent of the systems' data directories
	seed             uint64
	log              io.Writer // receives one progress line per trial
}

// isFullComparison reports whether no flag has restricted the comparison to one of its parts.
func (p *plan) isFullComparison() bool {
	return !p.linearizableOnly && !p.batchesOnly && !p.feedOnly && !p.failuresOnly
}

// session is a set of clusters that run at the same time, and the trials to run on them.
type session struct {
	name    string
	systems []*system
	trials  []trial
}

// trial is one measurement of one operation on one system.
type trial struct {
	op
	system   *system
	phase    string
	duration time.Duration
	keys     int
	// round and index count from 0. Ratios compare the trials of different systems that have the
	// same round and index.
	round, index int
}

// sessions returns one session for each round, followed by one session for each system that is
// measured with more keys. Those systems run alone because their data would not fit into memory
// together.
func (p *plan) sessions() (all []session) {
	for round := range p.rounds {
		all = append(all, session{fmt.Sprint("round", round+1), p.systems, p.roundTrials(round)})
	}
	for _, s := range p.systems {
		if s.measureLargeData && len(p.largerKeyCounts) > 0 && p.isFullComparison() {
			all = append(all, session{"grown", []*system{s}, p.largeDataTrials(s)})
		}
	}
	for i := range all {
		all[i].trials = slices.DeleteFunc(all[i].trials, func(t trial) bool { return p.ops != nil && !slices.Contains(p.ops, t.name) })
	}
	return all
}

// roundTrials returns the trials of one round. The systems alternate in random
// order, because the speed of a machine changes within seconds. The tail phase covers only writes
// and quorum reads.
func (p *plan) roundTrials(round int) (all []trial) {
	random := rand.New(rand.NewPCG(p.seed, uint64(round)))
	add := func(name, phase string, duration time.Duration, index int) {
		keys := p.keys
		if phase == phaseLarge {
			keys = min(keys, maxLargeKeys)
		}
		for _, i := range random.Perm(len(p.systems)) {
			s := p.systems[i]
			if at := slices.IndexFunc(s.ops, func(o op) bool { return o.name == name }); at >= 0 && s.takesPartIn(phase) {
				all = append(all, trial{s.ops[at], s, phase, duration, keys, round, index})
			}
		}
	}
	addAtHighestRate := func(names ...string) {
		for _, name := range names {
			for turn := range p.trials {
				add(name, phaseMax, p.trialDuration, turn)
			}
		}
	}
	if p.isFullComparison() {
		addAtHighestRate(put, getQuorum, getOne, readModifyWrite)
	}
	if p.tailDuration > 0 && p.isFullComparison() {
		add(put, phaseTail, p.tailDuration, 0)
		add(getQuorum, phaseTail, p.tailDuration, 0)
	}
	if !p.batchesOnly {
		addAtHighestRate(linearizableOps()...)
	}
	if p.batches.Clients > 0 {
		for _, name := range []string{getBatch, putBatch} {
			for turn := range p.trials {
				// Single requests are measured again, so that both sides of a ratio run within seconds of each other.
				add(singleOpOf(name), phaseBatch, p.trialDuration, turn)
				add(name, phaseBatch, p.trialDuration, turn)
			}
		}
	}
	// Large values come last, because they leave the most background work behind.
	if p.large.Bytes > 0 && p.isFullComparison() {
		for turn := range p.trials {
			add(put, phaseLarge, p.trialDuration, turn)
		}
	}
	return all
}

// maxLargeKeys limits the keys that get large values, so that the data of all systems fits into memory together.
const maxLargeKeys = 1000

// takesPartIn reports whether the system is measured in a phase of a round.
func (s *system) takesPartIn(phase string) bool {
	switch phase {
	case phaseTail:
		return s.measureTail
	case phaseBatch:
		return s.hasOp(putBatch)
	case phaseLarge:
		return s.measureLargeValues
	}
	return true
}

// grownWriteFactor lengthens the trials that write to large data. A store can postpone its compactions for half a minute, so
// short trials would miss their cost.
const grownWriteFactor = 3

// largeDataTrials returns the trials of s for each larger number of keys, in ascending order, so
// that each key is loaded only once. Writes and quorum reads alternate. A trial of reads lasts as long as
// all such trials in a round, and a trial of writes lasts longer.
func (p *plan) largeDataTrials(s *system) (all []trial) {
	for _, keys := range p.largerKeyCounts {
		for round := range p.rounds {
			for _, o := range s.ops {
				switch duration := p.trialDuration * time.Duration(p.trials); o.name {
				case put:
					all = append(all, trial{o, s, phaseGrown, duration * grownWriteFactor, keys, round, 0})
				case getQuorum:
					all = append(all, trial{o, s, phaseGrown, duration, keys, round, 0})
				}
			}
		}
	}
	return all
}

// estimateDuration returns roughly how long the comparison will take.
func (p *plan) estimateDuration() (all time.Duration) {
	if p.feedOnly {
		return p.estimateFeedDuration()
	}
	const perSystem, perKey = 4 * time.Second, 120 * time.Microsecond // to start and stop a system, and to bulk-load a key
	for _, v := range p.sessions() {
		keys := 0
		for _, s := range v.trials {
			all += p.warmUp + s.duration + idleAfterTrial
			keys = max(keys, s.keys)
		}
		all += time.Duration(len(v.systems)) * (perSystem + perKey*time.Duration(keys))
	}
	return all
}

// allOps returns the names of all operations, in the order of the table.
func allOps() []string {
	return append([]string{put, putBatch, getQuorum, getBatch, getOne, readModifyWrite}, linearizableOps()...)
}

// emptyRows returns the rows of the final table in their order, without measurements.
func (p *plan) emptyRows() (all []Row) {
	for _, v := range p.sessions() {
		for _, s := range v.trials {
			if s.round == 0 && s.index == 0 {
				all = append(all, Row{System: s.system.name, Op: s.name, Label: s.label, Guarantee: s.guarantee, Phase: s.phase, Keys: s.keys})
			}
		}
	}
	phases := []string{phaseMax, phaseTail, phaseBatch, phaseLarge, phaseGrown}
	ops := allOps()
	systems := systemNames(p.systems)
	slices.SortFunc(all, func(a, b Row) int {
		return cmp.Or(slices.Index(phases, a.Phase)-slices.Index(phases, b.Phase), slices.Index(ops, a.Op)-slices.Index(ops, b.Op), a.Keys-b.Keys,
			slices.Index(systems, a.System)-slices.Index(systems, b.System))
	})
	return all
}
