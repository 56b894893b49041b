package sim

import (
	"math/rand/v2"
	"sync"
	"time"

	"cartwheel/internal/nodeparts"
)

// This file aims the requests and the faults of the copy phase at tables that wait to be installed.

// tableRaceTime covers the wait of a table and the two commits that install it.
const tableRaceTime = maxTableDelay + 100*time.Millisecond

// copyFault is a fault of a disk that is receiving a copy. The node restarts when the fault ends.
type copyFault struct {
	name    string
	begin   func(d *disk)
	seconds int // the longest duration
}

var copyFaults = []copyFault{
	{"power cut", func(*disk) {}, 0},
	{"full disk", func(d *disk) { d.limitSpace(0) }, 3},
	{"failed write", func(d *disk) { d.failNext(writeFailure) }, 2},
	{"failed sync", func(d *disk) { d.failNext(syncFailure) }, 2},
	{"hung disk", func(d *disk) { d.hangFor(commitTimeout + 2*time.Second) }, 12},
	{"read errors", func(d *disk) { d.isUnreadable.Store(true) }, 3},
}

// startRaces starts requests whenever a store has written a table. In most steps, one table also
// causes a fault. The returned function waits until the requests and the fault have ended.
func (r *copyRun) startRaces() (stop func()) {
	tables := make(chan int, maxTablesPerStep) // Further tables are ignored.
	for i, m := range r.c.machines {
		m.disk.watchTables(func() {
			select {
			case tables <- i:
			default:
			}
		})
	}

	rng := rand.New(rand.NewPCG(r.rng.Uint64(), 0))
	faultyTable := rng.IntN(copiedPartitions + 1)
	stopped := make(chan struct{})
	var races sync.WaitGroup
	races.Go(func() {
		for table := range maxTablesPerStep {
			select {
			case <-stopped:
				return
			case machine := <-tables:
				r.startRequests(&races, rng)
				if table == faultyTable {
					r.startFault(&races, machine, rand.New(rand.NewPCG(rng.Uint64(), 0)))
				}
			}
		}
	})

	return func() {
		close(stopped)
		races.Wait()
	}
}

// startRequests writes, deletes and expires random keys around the installation of a table.
func (r *copyRun) startRequests(races *sync.WaitGroup, rng *rand.Rand) {
	for range requestsPerTable {
		client := r.newClient(rng)
		key := r.keys[rng.IntN(len(r.keys))]
		delay := time.Duration(rng.Int64N(int64(tableRaceTime)))
		readsFirst := rng.IntN(2) == 0

		races.Go(func() {
			time.Sleep(delay)
			if readsFirst {
				client.readKey(key)
			}
			client.writeKey(key)
		})
	}
}

// startFault injects a random fault before, during or just after the installation of a table.
func (r *copyRun) startFault(races *sync.WaitGroup, machine int, rng *rand.Rand) {
	fault := copyFaults[0]
	if rng.IntN(3) > 0 {
		fault = copyFaults[rng.IntN(len(copyFaults))]
	}

	races.Go(func() {
		time.Sleep(time.Duration(rng.Int64N(int64(tableRaceTime))))
		if r.c.intentOf(machine) == intentMember { // A leaving node may exit at any moment.
			r.runFault(fault, machine, rng)
		}
	})
}

// runFault injects a fault, restarts the node, and checks that its store has kept all commits.
func (r *copyRun) runFault(fault copyFault, machine int, rng *rand.Rand) {
	m := r.c.machines[machine]
	r.log("%s has a fault during a copy: %s", m.name, fault.name)
	r.counts["fault "+fault.name]++ // runStep leaves the counts alone during the races.
	fault.begin(&m.disk)
	time.Sleep(time.Duration(rng.Float64() * float64(fault.seconds) * float64(time.Second)))

	m.disk.restoreSpace()
	m.disk.failNext(noFailure)
	m.disk.hangFor(0)
	m.disk.isUnreadable.Store(false)

	committed := m.commits.Load().snapshot()
	r.c.crashNode(r.h, machine, false, rng)
	r.c.startNode(machine)

	if n, _ := r.c.runningNode(machine); n != nil {
		if err := committed.checkSurvivors(nodeparts.Of(n).Store); err != nil {
			r.c.t.Error(err)
		}
	}
}
