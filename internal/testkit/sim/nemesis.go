package sim

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// nemesis breaks things on schedule, in one round of a history. It belongs to one goroutine,
// which waits for what it started before it returns.
type nemesis struct {
	c    *Cluster
	h    *History
	plan plan
	rng  *rand.Rand
	log  func(format string, args ...any)
	wg   sync.WaitGroup

	mu          sync.Mutex
	left, right []string       // the halves of the long split, nil without one
	claimed     map[int]bool   // machines that something is being done to
	faults      map[string]int // by kind
	lost        bool           // a disk has lost data in this round
	canceled    atomic.Int64   // counts how often operators have given a change up, and have had their answers
}

// fault is something that can break. strike begins it and reports false if it is not possible
// now.
type fault struct {
	name   string
	weight int
	strike func(x *nemesis) bool
	of     scope
}

// scope is what breaks.
type scope int

const (
	links    scope = iota
	machines       // they stay up, and keep what is in their memory
	disks          // or power
)

var schedule = []fault{
	{"heal", 20, (*nemesis).healAll, links},
	{"cut one way", 8, (*nemesis).cutOneWay, links},
	{"cut", 8, (*nemesis).cutBothWays, links},
	{"isolate", 8, (*nemesis).isolate, links},
	{"deaf", 5, (*nemesis).deaf, links},
	{"bridge", 5, (*nemesis).bridge, links},
	{"flap", 6, (*nemesis).flap, links},
	{"weather", 8, (*nemesis).badWeather, links},
	{"reset", 6, (*nemesis).reset, links},
	{"pause", 8, (*nemesis).pause, machines},
	{"standstill", 10, (*nemesis).freeze, machines},
	{"power", 14, (*nemesis).cutPower, disks},
	{"power of all", 4, (*nemesis).cutPowerOfAll, disks},
	{"stop", 5, (*nemesis).stop, disks},
	{"stop all", 2, (*nemesis).stopAll, disks},
	{"hung disk", 4, (*nemesis).hangDisk, disks},
	{"lost disk", 4, (*nemesis).loseDisk, disks},
	{"disk error", 8, (*nemesis).breakDisk, disks},
	{"clock", 6, (*nemesis).setClock, machines},
	{"data loss", 16, (*nemesis).loseData, disks},
	{"old copy", 5, (*nemesis).restoreCopy, disks},
}

// run breaks and mends until the deadline, then mends everything.
func (x *nemesis) run(until time.Time, split time.Duration) {
	if split > 0 {
		x.splitFor(split)
	}
	for time.Now().Before(until) {
		time.Sleep(time.Duration(200+x.rng.IntN(3000)) * time.Millisecond)
		if x.strike(); x.plan.reaps {
			x.allowReaping()
		}
	}
	x.mend()
}

// mend waits for what was started and mends everything.
func (x *nemesis) mend() {
	x.wg.Wait()
	x.heal()
	for _, m := range x.c.machines {
		x.c.net.Resume(m.host)
		x.setLinks(m.host, goodLink)
	}
	for i := range x.c.machines {
		if n, _ := x.c.running(i); n == nil && x.c.wanted(i) != away && !x.c.turnedAway(i) {
			x.c.start(i)
		}
	}
}

// strike does something by weight; what is not possible now is nothing.
func (x *nemesis) strike() {
	if x.plan.spare > 0 && x.rng.IntN(2) == 0 {
		if x.rng.IntN(2) == 0 {
			x.heal() // or hardly any change would end before the faults do
		}
		x.draw(operations)
	} else {
		x.draw(schedule)
	}
}

func (x *nemesis) draw(schedule []fault) {
	total := 0
	for _, f := range schedule {
		total += f.weight
	}
	roll := x.rng.IntN(total)
	i := slices.IndexFunc(schedule, func(f fault) bool { roll -= f.weight; return roll < 0 })
	if schedule[i].of == disks && x.plan.linksOnly || schedule[i].of == links && len(x.c.machines) == 1 {
		return
	}
	if schedule[i].strike(x) {
		x.count(schedule[i].name)
	}
}

func (x *nemesis) count(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.faults[name]++
}

// pair returns two different hosts.
func (x *nemesis) pair() (a, b string) {
	p := x.hosts(x.rng.Perm(len(x.c.machines)))
	return p[0], p[1]
}

// apart reports whether the long split separates two hosts.
func (x *nemesis) apart(a, b string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.left != nil && slices.Contains(x.left, a) != slices.Contains(x.left, b)
}

func (x *nemesis) seconds(most int) time.Duration {
	return time.Duration(x.rng.IntN(most*1000)) * time.Millisecond
}

// fork returns randomness for a goroutine.
func (x *nemesis) fork() *rand.Rand { return rand.New(rand.NewPCG(x.rng.Uint64(), 0)) }

// claim takes machine i, whose node runs, so that nothing else is done to it until release.
func (x *nemesis) claim(i int) bool {
	n, _ := x.c.running(i)
	return n != nil && x.claimMachine(i)
}

// claimMachine is claim whether a node runs or not.
func (x *nemesis) claimMachine(i int) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.claimed[i] {
		return false
	}
	x.claimed[i] = true
	return true
}

func (x *nemesis) release(i int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.claimed[i] = false
}
