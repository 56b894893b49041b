package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// RepairStats counts the repair and reaping work of nodes.
type RepairStats struct {
	Hints               uint64 // writes sent to fallback nodes because an owner was down
	ReadRepairs         uint64 // objects that reads sent to stale replicas
	Reaped, Quarantined uint64 // numbers of records
	RefusedRounds       uint64 // rounds for linearizable keys that have lost against a later round
	Drift               uint64 // as in antientropy.Stats

	StubWrites, StubEvictions, Ingested int64 // as in storage.Stats
}

func (w *RepairStats) add(v RepairStats) {
	w.Hints += v.Hints
	w.ReadRepairs += v.ReadRepairs
	w.Reaped += v.Reaped
	w.RefusedRounds += v.RefusedRounds
	w.Quarantined += v.Quarantined
	w.StubWrites += v.StubWrites
	w.StubEvictions += v.StubEvictions
	w.Drift += v.Drift
	w.Ingested += v.Ingested
}

// allRecovered reports whether every active machine has a running node without recovering
// partitions.
func (c *Cluster) allRecovered() bool {
	for _, i := range c.activeMachines() {
		if n, _ := c.runningNode(i); n == nil || isRecovering(n) {
			return false
		}
	}
	return true
}

// allKeys returns the keys of kvClient and retryClient, and the static keys.
func allKeys() (list []ring.Key) {
	for i := range max(keyCount, reapingKeyCount) {
		list = append(list, clientKey(i))
	}
	for i := range retryKeyCount {
		list = append(list, retryClientKey(i))
	}
	for _, name := range staticKeyNames() {
		list = append(list, staticKey(name))
	}
	return list
}

// withHistoryIDs returns the object with the request ids that the history uses for its writes.
// Those differ from the stored ids only for the keys of retryClient.
func withHistoryIDs(key ring.Key, o vclock.Object) vclock.Object {
	if key.Key[0] == retryClientKey(0).Key[0] {
		return withIDsFromValues(o)
	}
	return o
}

// stableFor is the time for which a converged cluster must stay converged.
const stableFor = 5 * time.Second

// waitForConvergence waits until readIfConverged succeeds, which also checks the replicas' dots in
// h, and returns the object of each key. It sends no client reads, so read repair cannot help. If
// the cluster never converges, it fails the test and returns nil. It also fails the test if the
// cluster does not stay converged for stableFor.
func (c *Cluster) waitForConvergence(h *History) map[ring.Key]vclock.Object {
	var final map[ring.Key]vclock.Object
	reason := ""
	// Try several times, because stale gossip may still mark a member as down long after its
	// return.
	for range 3 {
		converged := func() string {
			c.acknowledgeCertainLosses()
			final, reason = c.readIfConverged(h)
			return reason
		}
		if !c.waitForWithin(waitTimeout, "convergence", converged) {
			return nil
		}
		time.Sleep(stableFor)
		if _, reason = c.readIfConverged(h); reason == "" {
			return final
		}
	}
	c.t.Errorf("the cluster did not stay converged for %v without requests: %s", stableFor, reason)
	return final
}

// readIfConverged returns the object of each key if the cluster has converged: all nodes are up, no
// repairs are pending, the ring is settled, all owners agree, and nothing is left to reap.
// Otherwise it returns nil and the reason why not.
//
// It reads the replicas without triggering read repair. It also passes each replica to h.checkDots,
// which records a violation in h for a reused dot or a value that no client wrote.
func (c *Cluster) readIfConverged(h *History) (_ map[ring.Key]vclock.Object, reason string) {
	var unrepaired []string
	for _, i := range c.activeMachines() {
		n, _ := c.runningNode(i)
		if n == nil {
			return nil, c.machines[i].name + " is down"
		}
		if pending := pendingRepairs(n); pending != "" {
			unrepaired = append(unrepaired, c.machines[i].name+": "+pending)
		}
	}
	if unrepaired != nil {
		return nil, strings.Join(unrepaired, "; ")
	}
	if reason := c.checkRingSettled(); reason != "" {
		return nil, reason
	}
	n, _ := c.runningNode(c.activeMachines()[0])
	final := map[ring.Key]vclock.Object{}
	if reason := c.registers.findDivergence(false); reason != "" {
		return nil, reason
	} else if c.plan.workload == Linearizable {
		return final, ""
	}
	for _, key := range allKeys() {
		o, reason := c.readOwners(n, key, func(o vclock.Object) { h.checkDots(key, withHistoryIDs(key, o)) })
		if reason != "" {
			return nil, reason
		}
		if reason := c.plan.checkReaped(key, o); reason != "" {
			return nil, fmt.Sprintf("%s: %+v", reason, n.Reaping())
		}
		final[key] = withHistoryIDs(key, o)
	}
	if reason := c.readTypedKeys(n, h, true); reason != "" {
		return nil, reason
	}
	return final, ""
}

// readOwners returns the object of a key if all its owners have the same one, and otherwise the
// reason why not. It passes the replicas to visit.
func (c *Cluster) readOwners(n *node.Node, key ring.Key, visit func(vclock.Object)) (_ vclock.Object, reason string) {
	replicas, err := n.Coordinator().Explain(context.Background(), key, c.plan.nValOf(key))
	if err != nil {
		return vclock.Object{}, fmt.Sprintf("explain %s: %v", key.Key, err)
	}
	if want := c.finalReplicas(key); len(replicas) != want {
		return vclock.Object{}, fmt.Sprintf("key %s has %d replicas, want %d", key.Key, len(replicas), want)
	}
	for _, replica := range replicas {
		// Nothing can repair a corrupt record that no other owner has. It counts as missing, so the owners still differ if
		// one of them has the key, and the checkers decide whether the write was allowed to be lost. A remote error is only text.
		if replica.Err != nil && !strings.Contains(replica.Err.Error(), storage.ErrCorrupt.Error()) {
			return vclock.Object{}, fmt.Sprintf("explain %s: member %d: %v", key.Key, replica.Member, replica.Err)
		}
		visit(replica.Object)
		if !replica.Object.Equal(replicas[0].Object) {
			return vclock.Object{}, fmt.Sprintf("key %s: owners %d and %d differ:\n%+v\n%+v", key.Key, replicas[0].Member, replica.Member,
				replicas[0].Object.Clock, replica.Object.Clock)
		}
	}
	return replicas[0].Object, ""
}

// readTypedKeys stores the final value of each typed key in h. It returns the reason if the owners
// of a key differ, or if awaitReaping is set and a deleted key still has a record. The clients must
// have stopped.
func (c *Cluster) readTypedKeys(n *node.Node, h *History, awaitReaping bool) (reason string) {
	p := c.plan
	p.lastWriteWins = false // That property applies only to the bucket of the plain values.
	for _, k := range h.typedKeys {
		o, reason := c.readOwners(n, k.key, func(vclock.Object) {})
		if reason == "" && awaitReaping {
			reason = p.checkReaped(k.key, o)
		}
		if reason != "" {
			return reason
		}
		var err error
		if k.final, err = newTypedRead(k.typ, o, read{key: k.key, end: time.Now(), description: "the final value"}); err != nil {
			return fmt.Sprintf("key %s: %v", k.key.Key, err)
		}
	}
	return ""
}
