package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// plan is what a seed decides before a history begins.
type plan struct {
	seed      uint64
	nodes     int           // of the first ring
	spare     int           // further machines, which join and leave meanwhile; 0: the members stay as they are
	rounds    int           // of faults and load, each followed by convergence
	span      time.Duration // of one round, in the bubble's time
	split     time.Duration // for how long the first round begins with the cluster cut in two; 0: not
	think     int           // a client waits up to so many milliseconds between two requests
	hintBytes int64         // a node's room for hints; 0: the default
	losses    bool          // in each round a disk may lose data
	linksOnly bool          // machines and disks work; what they keep in memory stays
	nval      int           // of the bucket that clients write to
	lossy     bool          // the last write wins there
	tenants   bool          // buckets get other properties when they are first written to
	reaps     bool          // records of keys that have ended go at once; else never
	zones     int           // machines take turns among so many zones; 0: no zones
	pageCache uint          // a bit for each machine: with durability=os, it acknowledges what a power cut takes
}

const (
	keys    = 5
	clients = 4
	// tinyHintBytes is room for a handful of hints, so that it runs out within seconds.
	tinyHintBytes = 2 << 10
)

// newPlan draws the plan of a seed.
func newPlan(seed uint64, rng *rand.Rand) plan {
	p := plan{seed: seed, nodes: []int{3, 3, 4, 5, 5, 5}[rng.IntN(6)], rounds: 1, span: 25 * time.Second, think: 200}
	switch rng.IntN(8) {
	case 0:
		p.span, p.think = 90*time.Second, 600
		p.split = time.Minute + time.Duration(rng.IntN(15_000))*time.Millisecond
	case 1, 2:
		p.rounds, p.span = 2, 15*time.Second
	}
	if rng.IntN(5) == 0 {
		p.hintBytes = tinyHintBytes
	}
	p.losses = rng.IntN(2) == 0
	p.linksOnly = rand.New(rand.NewPCG(seed, 7)).IntN(4) == 0 // draws of its own, so that older seeds stay what they were
	p.vary(rand.New(rand.NewPCG(seed, 8)))
	if rng := rand.New(rand.NewPCG(seed, 11)); rng.IntN(2) == 0 { // the regressions stay what they were
		p.spare = 1 + rng.IntN(2)
		// Machines die for good, unless the page cache of another one has the only other copy.
		p.losses = p.pageCache == 0 && min(p.nodes, p.nval) > 1
	}
	if seed >= firstReapingSeed && seed%2 == 1 {
		p.reaps, p.span, p.think = true, p.span+5*time.Second, 2*p.think+400
	}
	return p
}

// firstReapingSeed is above the seeds of the older regressions. From here on the odd seeds reap.
const firstReapingSeed = 10_000

// vary makes about half of the clusters unlike the usual one.
func (p *plan) vary(rng *rand.Rand) {
	switch rng.IntN(16) {
	case 0:
		p.nodes, p.split = 1, 0
	case 1, 2:
		p.nodes = 2
	}
	p.nval = []int{3, 3, 3, 3, 3, 1, 2, 5}[rng.IntN(8)]
	p.lossy = rng.IntN(6) == 0
	p.tenants = rng.IntN(4) == 0
	switch rng.IntN(8) {
	case 0:
		p.pageCache = ^uint(0)
	case 1:
		p.pageCache = uint(rng.IntN(1 << p.nodes))
	}
	p.losses = (p.losses || p.pageCache != 0) && min(p.nodes, p.nval) > 1 // nobody could bring an only copy back
}

// owners returns how many owners a read with these levels counts at least; 0 if that changes with the members.
func (p plan) owners(o quorum.Options) int {
	if p.spare > 0 {
		return 0
	}
	return promised(o, o.PR, o.R)(min(p.nval, p.nodes))
}

// assurance is how many of n owners have what was acknowledged, whichever these are by then.
type assurance func(n int) int

func promised(o quorum.Options, owners, any quorum.Level) assurance {
	return func(n int) int {
		if o.Sloppy {
			return resolve(owners, n)
		}
		return max(resolve(owners, n), resolve(any, n))
	}
}

func resolve(level quorum.Level, n int) int {
	switch level {
	case quorum.LevelQuorum:
		return n/2 + 1
	case quorum.LevelAll:
		return n
	}
	return min(int(level), n)
}

// copies returns the n_val of the bucket of a key.
func (p plan) copies(key ring.Key) int {
	if key.Bucket == anchorBucket {
		return anchorCopies
	}
	return p.nval
}

// shows reports whether a reader is shown a value of the object.
func (p plan) shows(o vclock.Object) bool {
	if o = o.At(time.Now()); p.lossy {
		winner, ok := o.Winner()
		return ok && !winner.Deleted
	}
	shown := o.Shown()
	return len(shown) > 0 && !shown[0].Deleted
}

func (p plan) durability(machine int) storage.Durability {
	if p.pageCache>>machine&1 == 1 {
		return storage.OS
	}
	return storage.Fsync
}

func (p plan) String() string {
	text := fmt.Sprintf("seed %d, %d nodes, %d x %v", p.seed, p.nodes, p.rounds, p.span)
	if p.spare > 0 {
		text += fmt.Sprintf(", %d more join and leave", p.spare)
	}
	if p.split > 0 {
		text += fmt.Sprintf(", split for %v", p.split)
	}
	if p.hintBytes > 0 {
		text += fmt.Sprintf(", room for %d bytes of hints", p.hintBytes)
	}
	if p.linksOnly {
		text += ", only links fail"
	}
	if p.nval != 3 {
		text += fmt.Sprintf(", n_val %d", p.nval)
	}
	if p.reaps {
		text += ", reaping"
	}
	if p.tenants {
		text += ", new buckets change"
	}
	if p.lossy {
		text += ", the last write wins"
	}
	for i := range p.nodes + p.spare {
		if p.durability(i) == storage.OS {
			text += fmt.Sprintf(", n%d has durability=os", i+1)
		}
	}
	return text
}
