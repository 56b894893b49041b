package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/base/pinned"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/node"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// machine is a simulated host with its disk, its clock and the node that currently runs on it, if
// any.
type machine struct {
	name, host  string
	dir         string // the data directory, which changes with each power cut
	disk        disk
	clock       clock
	commits     atomic.Pointer[commitLog] // of the latest process
	operatorSem chan struct{}             // serializes operator requests; see requestChange

	mu sync.Mutex
	// incarnation increases whenever a node starts or stops. A response is valid only if the
	// incarnation did not change during the request.
	incarnation int
	node        *node.Node // nil while the node is down
	intent      intent     // whether the operators want the machine in the cluster

	joinsExisting bool   // the node joins an existing cluster instead of bootstrapping
	joining       bool   // the node is not a full member yet
	rejected      bool   // the last node exited because it was refused or removed
	forceRemoved  bool   // the node was force-removed while it was running
	replaces      string // the name of the member that the node replaces
	stop          context.CancelFunc
	done          chan error
}

// Cluster is a set of simulated machines on one in-memory network.
type Cluster struct {
	// hasStoppedUnsynced is set once a node with durability=os has stopped with a failed store. At its next start, such
	// a node must assume that it has lost writes.
	hasStoppedUnsynced atomic.Bool
	wasRolledBack      atomic.Bool // a member has been restored from a snapshot, whose ring may have no other member
	hasUnopposedClock  atomic.Bool // a wrong clock has been no minority; stays set, because its timestamps remain in the stores
	powerCuts          atomic.Int64
	replicaLog         atomic.Pointer[replicaLog] // nil until startReplicaLog
	distances          atomic.Pointer[distances]  // nil while all machines are at one site

	t        testing.TB
	net      *memnet.Net
	machines []*machine
	plan     plan
	dataRoot string
	log      *slog.Logger

	cancellations cancellationWatcher

	http      *http.Client
	registers *registers
	rings     ringLog
	dots      *dotLog
	overload  *overload // nil outside overload histories

	mu             sync.Mutex      // guards the following fields
	stoppedStats   RepairStats     // summed over the nodes that were stopped
	retired        map[string]bool // UUIDs of nodes that will never run again
	toForceRemove  []string        // UUIDs of dead nodes that an operator must force-remove
	minRingVersion uint64          // lower versions exist only in old snapshots of data directories
}

// newCluster creates the machines of a plan, starts the initial nodes, and waits until they are
// ready.
func newCluster(t testing.TB, p plan, rng *rand.Rand, log *slog.Logger) *Cluster {
	network := memnet.Config{Seed: rng.Uint64(), Link: healthyLink, StreamBytes: p.streamBytes(), OnSend: messageObserver(t)}
	c := &Cluster{t: t, plan: p, dataRoot: t.TempDir(), log: log, retired: map[string]bool{}, net: memnet.New(network)}
	c.http, c.registers = c.newHTTPClient(), newRegisters(c)
	c.dots = newDotLog(t.Errorf)
	if p.isOverloadHistory() {
		c.overload = newOverload(c)
	}
	for i := range p.nodes + p.spare {
		name := fmt.Sprintf("n%d", i+1)
		c.machines = append(c.machines, &machine{
			name: name, host: fmt.Sprintf("10.0.0.%d", i+1), dir: filepath.Join(c.dataRoot, name), operatorSem: make(chan struct{}, 1),
			disk: disk{rng: rand.New(rand.NewPCG(rng.Uint64(), 3))},
		})
	}
	if p.zoneDelay > 0 {
		for _, m := range c.machines {
			c.setLinks(m.host, healthyLink)
		}
	}
	c.mayStartWithWrongClock()
	for i, m := range c.machines[:p.nodes] {
		m.intent = intentMember
		c.startNode(i)
	}
	c.waitFor("the cluster to bootstrap", func() bool { return c.countReady() == p.nodes })
	return c
}

// machineNamed returns the index of the machine that runs the named node.
func (c *Cluster) machineNamed(name string) int {
	return slices.IndexFunc(c.machines, func(m *machine) bool { return m.name == name })
}

func peerAddr(m *machine) string { return m.host + ":7000" }

// nodeConfig returns the configuration for node i when it runs on m. m is machine i, except for a
// clone.
func (c *Cluster) nodeConfig(i int, m *machine) node.Config {
	cfg := node.Config{
		Name: m.name, DataDir: m.dir, HTTP: m.host + ":80", Peer: peerAddr(m), Insecure: true,
		Join: []string{peerAddr(c.machines[(i+1)%c.plan.nodes]), peerAddr(c.machines[0])}, Expect: c.plan.nodes,
		Partitions: 16, N: 3, Durability: c.plan.durabilityOf(i), Network: c.net.Host(m.host), Logger: c.cancellations.watch(c.log).With("on", m.name),
		Storage: storage.Config{MemTableBytes: 1 << 20, CommitTimeout: commitTimeout, Commit: m.disk.commit,
			FreeBytes: m.disk.freeBytes, Now: m.clock.now},
		Gossip: gossip.Config{RejoinEvery: 2 * time.Second},
		Quorum: quorum.Config{FollowUpTimeout: 3 * time.Second, Trace: c.loggedView},
	}
	commits := newCommitLog(m.name, !hasStore(m.dir), c.t.Errorf)
	m.commits.Store(commits)
	cfg.Storage.Observers = []storage.Observer{c.dots.observer(), commits.observer()}
	if c.overload != nil {
		cfg.Admission = smallGates(i)
		cfg.Storage.Observers = append(cfg.Storage.Observers, c.overload.observer())
	}
	// Each restart flushes a table. Reaping leaves delete markers in those tables, which compactions then drop.
	cfg.Storage.CompactsEarly = c.plan.reaps
	// Stubs are evicted on all nodes. Writes use them only if the value is not cached, so two of three nodes cache few values or none.
	cfg.Storage.StubBytes, cfg.Storage.CacheBytes = 8<<10, [...]int64{1, 24 << 10, 1 << 20}[i%3]
	if c.plan.blobFiles {
		cfg.Storage.MinBlobBytes = 200 // Records grow beyond this size and shrink below it.
	}
	configureRepair(&cfg, c.plan)
	configureIngestion(&cfg, c.plan, &m.disk)
	if c.plan.zones > 0 && (m.joinsExisting || !c.plan.startsWithoutZones()) {
		cfg.Zone = c.plan.zoneOf(i)
	}
	if c.plan.nodes == 1 {
		cfg.Join = nil
	}
	if m.joinsExisting {
		cfg.Join, cfg.Expect, cfg.Replace = nil, 1, m.replaces
		cfg.Staged = c.plan.isReplicationHistory() && m.replaces == ""
		for _, other := range c.machines {
			if other != m {
				cfg.Join = append(cfg.Join, peerAddr(other))
			}
		}
	}
	return cfg
}

// startNode starts a node on the current data directory of machine i. It does not wait until the
// node is ready.
func (c *Cluster) startNode(i int) {
	m := c.machines[i]
	n, err := node.New(c.nodeConfig(i, m))
	if err != nil {
		c.t.Errorf("start %s: %v", m.name, err)
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.incarnation++
	m.node, m.stop, m.done, m.rejected = n, stop, done, false
	go func() {
		err := n.Run(ctx)
		if errors.Is(err, pinned.ErrReplaced) {
			c.detachNode(i) // unplugRandomDisk starts the node again.
		}
		c.handleExit(m, n, err)
		done <- err
	}()
}

// runningNode returns the node of machine i, or nil if the node is down. It also returns the
// machine's incarnation, a counter with which callers detect that the node has stopped in the
// meantime.
func (c *Cluster) runningNode(i int) (*node.Node, int) {
	m := c.machines[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node, m.incarnation
}

// ringOf returns the ring of machine i, or nil if its node is down or has no ring yet.
func (c *Cluster) ringOf(i int) *ring.Ring {
	if n, _ := c.runningNode(i); n != nil && n.View() != nil {
		return n.View().Ring
	}
	return nil
}

// detachNode marks the node of machine i as down, so that clients ignore its remaining responses,
// and adds its statistics to c.stoppedStats. The caller must call stop and wait for done. stop is
// nil if no node was running. readOnly reports that the node had a ring but was not ready, as in
// read-only mode.
func (c *Cluster) detachNode(i int) (stop context.CancelFunc, done chan error, readOnly bool) {
	m := c.machines[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.node == nil {
		return nil, nil, false
	}
	c.mu.Lock()
	c.stoppedStats.add(repairStatsOf(m.node))
	c.mu.Unlock()
	if v := m.node.View(); v != nil {
		c.rings.record(v.Ring) // observeRings needs a ring even while all nodes are down.
		readOnly = m.node.Ready() != nil
	}
	m.incarnation++
	m.node = nil
	return m.stop, m.done, readOnly
}

// stopNode shuts the node of machine i down gracefully and waits for it to exit. An unexpected
// error from the node fails the test. It does nothing if the node is down.
func (c *Cluster) stopNode(i int) {
	m := c.machines[i]
	if stop, done, readOnly := c.detachNode(i); stop != nil {
		stop()
		// A store in read-only mode may return its disk error when it closes.
		if err := <-done; err != nil && !readOnly && !errors.Is(err, membership.ErrRemoved) && !errors.Is(err, pinned.ErrReplaced) {
			c.t.Errorf("stop %s: %v", m.name, err)
		}
		if readOnly && c.plan.durabilityOf(i) == storage.OS {
			c.hasStoppedUnsynced.Store(true)
		}
	}
}

// crashNode simulates a power cut of machine i, unless its node is down. Its connections are
// dropped immediately, and its data directory is replaced by a copy, at a new path, that has only
// synced data. With durability=os, crashNode records this as a data loss in h; see loss.othersUp
// for the meaning of othersUp.
func (c *Cluster) crashNode(h *History, i int, othersUp bool, rng *rand.Rand) {
	m := c.machines[i]
	stop, done, _ := c.detachNode(i)
	if stop == nil {
		return
	}
	c.net.Crash(m.host)
	c.powerCuts.Add(1)
	if c.plan.durabilityOf(i) == storage.OS {
		h.recordLoss(loss{unsynced: true, othersUp: othersUp})
	}
	disk := filepath.Join(c.dataRoot, fmt.Sprintf("%s-crash%d", m.name, m.incarnation))
	if err := copyAfterPowerCut(m.dir, disk, rng.Uint64()); err != nil {
		c.t.Errorf("cut the power of %s: %v", m.name, err)
	}
	// The old node's shutdown has no effect, because its host has crashed and its directory is
	// about to be deleted.
	stop()
	<-done
	if err := os.RemoveAll(m.dir); err != nil {
		c.t.Errorf("delete the old data directory of %s: %v", m.name, err)
	}
	m.dir = disk
}

// countReady returns the number of nodes that are running and ready.
func (c *Cluster) countReady() (n int) {
	for i := range c.machines {
		if node, _ := c.runningNode(i); node != nil && node.Ready() == nil {
			n++
		}
	}
	return n
}

// allMembersUp reports whether every active machine has a ready node that sees all members as up.
func (c *Cluster) allMembersUp() bool {
	for _, i := range c.activeMachines() {
		node, _ := c.runningNode(i)
		if node == nil || node.Ready() != nil || slices.Contains(node.View().Alive, false) {
			return false
		}
	}
	return true
}

// waitTimeout limits how long a cluster without faults may take to reach an expected state. It is
// longer than any backoff in a node.
const waitTimeout = time.Minute

// waitFor polls ok until it returns true. After waitTimeout of virtual time, it fails the test and
// returns false. what describes the condition in the failure message.
func (c *Cluster) waitFor(what string, ok func() bool) bool {
	return c.waitForWithin(waitTimeout, what, func() string {
		if ok() {
			return ""
		}
		return "the condition does not hold"
	})
}

// waitForWithin is like waitFor, with the given timeout. check returns "" once the condition holds, and
// otherwise a reason, which the failure message includes.
func (c *Cluster) waitForWithin(timeout time.Duration, what string, check func() (reason string)) bool {
	reason := ""
	for limit := time.Now().Add(timeout); time.Now().Before(limit); time.Sleep(100 * time.Millisecond) {
		if reason = check(); reason == "" {
			return true
		}
	}
	c.t.Errorf("timed out after %v while waiting for %s: %s", timeout, what, reason)
	return false
}

// retry repeats a request until it succeeds. After waitTimeout, it fails the test with the last error and returns false.
func (c *Cluster) retry(what string, request func() error) bool {
	return c.waitForWithin(waitTimeout, what, func() string {
		if err := request(); err != nil {
			return "last error: " + errorWithCauses(err)
		}
		return ""
	})
}

// totalStats returns the sum of the repair statistics of the running and the stopped nodes.
func (c *Cluster) totalStats() RepairStats {
	c.mu.Lock()
	sum := c.stoppedStats
	c.mu.Unlock()
	for i := range c.machines {
		if n, _ := c.runningNode(i); n != nil {
			sum.add(repairStatsOf(n))
		}
	}
	return sum
}

// stopAllNodes shuts all nodes down gracefully.
func (c *Cluster) stopAllNodes() {
	for i := range c.machines {
		c.stopNode(i)
	}
}
