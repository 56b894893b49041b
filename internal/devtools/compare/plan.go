package main

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/tools/bench/workload"
)

// plan describes the systems, the load and the schedule of a comparison.
type plan struct {
	systems          []*system
	ops              []string // the operations to measure; nil selects all
	clients          int
	keys             int
	valueBytes       int
	large            LargeSettings
	batches          BatchSettings
	warmUp           time.Duration
	trialDuration    time.Duration
	linearizableOnly bool // skips all other operations
	batchesOnly      bool // skips all other phases
	failuresOnly     bool // measures latency while one server fails, instead of all operations
	failures         failureSettings
	overloadOnly     bool // measures served against offered load, instead of all operations
	overload         overloadSettings
	moreDataOnly     bool // measures large data in memory and under a memory limit, instead of all operations
	moreData         MoreDataSettings
	rounds           int
	trials           int    // per operation and round
	dir              string // the parent of the systems' data directories
	seed             uint64
	log              io.Writer // receives one progress line per trial
}

// isFullComparison reports whether no flag has restricted the comparison to one of its parts.
func (p *plan) isFullComparison() bool {
	return !p.linearizableOnly && !p.batchesOnly && !p.failuresOnly && !p.overloadOnly && !p.moreDataOnly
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

// sessions returns one session for each round.
func (p *plan) sessions() (all []session) {
	for round := range p.rounds {
		all = append(all, session{fmt.Sprint("round", round+1), p.systems, p.roundTrials(round)})
	}
	return all
}

// roundTrials returns the trials of one round. The systems alternate in random
// order, because the speed of a machine changes within seconds.
func (p *plan) roundTrials(round int) (all []trial) {
	random := rand.New(rand.NewPCG(p.seed, uint64(round)))
	add := func(name, phase string, duration time.Duration, index int) {
		if p.ops != nil && !slices.Contains(p.ops, name) && index != warmUpIndex {
			return
		}
		keys := p.keys
		if phase == phaseLarge {
			keys = min(keys, maxLargeKeys)
			if p.large.Bytes > valuesize.DefaultLimit {
				keys = min(keys, workload.LargeValueKeys)
			}
		} else if strings.HasPrefix(phase, phaseLimited) {
			keys = p.moreData.LimitedKeys
		}
		for _, i := range random.Perm(len(p.systems)) {
			s := p.systems[i]
			if at := slices.IndexFunc(s.ops, func(o op) bool { return o.name == name }); at >= 0 {
				all = append(all, trial{s.ops[at], s, phase, duration, keys, round, index})
			}
		}
	}
	if p.moreDataOnly {
		for _, phase := range p.moreData.Phases {
			add(put, phase, p.moreData.WarmUp, warmUpIndex)
			for turn := range p.trials {
				for _, name := range []string{putV1, put, putUncompacted, getQuorum} {
					add(name, phase, p.trialDuration, turn)
				}
			}
		}
		return all
	}
	addAtHighestRate := func(names ...string) {
		for _, name := range names {
			for turn := range p.trials {
				add(name, phaseMax, p.trialDuration, turn)
			}
		}
	}
	if p.isFullComparison() {
		addAtHighestRate(putV1, put, getQuorum)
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

// estimateDuration returns roughly how long the comparison will take.
func (p *plan) estimateDuration() (all time.Duration) {
	// These are the times to start and stop a system, to bulk-load a key, and for a write of a compaction cycle.
	const perSystem, perKey, perWrite = 4 * time.Second, 120 * time.Microsecond, 450 * time.Microsecond
	for _, v := range p.sessions() {
		keys := 0
		for _, s := range v.trials {
			all += p.warmUp + cmp.Or(perWrite*time.Duration(p.cycleWrites(s)), s.duration) + idleAfterTrial
			keys = max(keys, s.keys)
		}
		all += time.Duration(len(v.systems)) * (perSystem + perKey*time.Duration(keys))
	}
	return all
}

// allOps returns the names of all operations, in the order of the table.
func allOps() []string {
	return append([]string{putV1, put, putUncompacted, putBatch, getQuorum, getBatch}, linearizableOps()...)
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
	phases := append([]string{phaseMax, phaseBatch, phaseLarge}, moreDataPhases()...)
	ops := allOps()
	systems := systemNames(p.systems)
	slices.SortFunc(all, func(a, b Row) int {
		return cmp.Or(slices.Index(phases, a.Phase)-slices.Index(phases, b.Phase), slices.Index(ops, a.Op)-slices.Index(ops, b.Op),
			slices.Index(systems, a.System)-slices.Index(systems, b.System))
	})
	return all
}
