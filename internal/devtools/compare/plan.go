package main

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"
)

// plan is what a comparison does.
type plan struct {
	systems []*system
	clients int
	keys    int
	larger  []int // further numbers of keys, ascending
	bytes   int
	warmUp  time.Duration
	measure time.Duration // of a turn
	tailFor time.Duration // 0: no tail phase
	rounds  int
	turns   int    // of each operation in a round
	dir     string // below which each system gets a directory
	seed    uint64
	log     io.Writer // one line per step
}

// visit is the life of some clusters, which run at the same time.
type visit struct {
	name    string
	systems []*system
	steps   []step
}

// step is one turn: one operation of one system.
type step struct {
	op
	system      *system
	phase       string
	take        time.Duration
	keys        int
	round, turn int // from 0; steps of other systems with the same numbers are compared with it
}

// visits returns the rounds, and then a visit for each system that gets more keys. Those would not fit into memory together.
func (p *plan) visits() (all []visit) {
	for round := range p.rounds {
		all = append(all, visit{fmt.Sprint("round", round+1), p.systems, p.roundSteps(round)})
	}
	for _, s := range p.systems {
		if s.grows && len(p.larger) > 0 {
			all = append(all, visit{"grown", []*system{s}, p.grownSteps(s)})
		}
	}
	return all
}

// roundSteps lets the systems take short turns, as the speed of a machine changes within seconds. Each turn has another
// order. The tail is asked of writes and of the freshest reads.
func (p *plan) roundSteps(round int) (all []step) {
	random := rand.New(rand.NewPCG(p.seed, uint64(round)))
	add := func(name, phase string, take time.Duration, turn int) {
		for _, i := range random.Perm(len(p.systems)) {
			s := p.systems[i]
			if at := slices.IndexFunc(s.ops, func(o op) bool { return o.name == name }); at >= 0 && (phase == phaseMax || s.tail) {
				all = append(all, step{s.ops[at], s, phase, take, p.keys, round, turn})
			}
		}
	}
	for _, name := range []string{put, getQuorum, getOne} {
		for turn := range p.turns {
			add(name, phaseMax, p.measure, turn)
		}
	}
	if p.tailFor > 0 {
		add(put, phaseTail, p.tailFor, 0)
		add(getQuorum, phaseTail, p.tailFor, 0)
	}
	return all
}

// grownSteps loads each number of keys once. Writes and the freshest reads then alternate, each for as long as it has in a round.
func (p *plan) grownSteps(s *system) (all []step) {
	for _, keys := range p.larger {
		for round := range p.rounds {
			for _, o := range s.ops {
				if o.name == put || o.name == getQuorum {
					all = append(all, step{o, s, phaseGrown, p.measure * time.Duration(p.turns), keys, round, 0})
				}
			}
		}
	}
	return all
}

// takes is about how long a comparison takes.
func (p *plan) takes() (all time.Duration) {
	const perSystem, perKey = 4 * time.Second, 120 * time.Microsecond // to start and stop; to load in bulk
	for _, v := range p.visits() {
		keys := 0
		for _, s := range v.steps {
			all, keys = all+p.warmUp+s.take+calmAfterTurn, s.keys
		}
		all += time.Duration(len(v.systems)) * (perSystem + perKey*time.Duration(keys))
	}
	return all
}

// skeleton lists the rows of the final table.
func (p *plan) skeleton() (all []Row) {
	for _, v := range p.visits() {
		for _, s := range v.steps {
			if s.round == 0 && s.turn == 0 {
				all = append(all, Row{System: s.system.name, Op: s.name, Label: s.label, Promises: s.promises, Phase: s.phase, Keys: s.keys})
			}
		}
	}
	phases, ops := []string{phaseMax, phaseTail, phaseGrown}, []string{put, getQuorum, getOne}
	systems := names(p.systems)
	slices.SortFunc(all, func(a, b Row) int {
		return cmp.Or(slices.Index(phases, a.Phase)-slices.Index(phases, b.Phase), slices.Index(ops, a.Op)-slices.Index(ops, b.Op), a.Keys-b.Keys,
			slices.Index(systems, a.System)-slices.Index(systems, b.System))
	})
	return all
}
