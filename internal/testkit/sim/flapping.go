package sim

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// In the flapping phase, a network partition repeatedly separates the two fallback nodes of some keys
// from their three owners. During each flap, a client on each side writes each key.

const (
	flapSeedStep   = 10
	flapSeedOffset = 9
	flaps          = 10

	countFlaps          = "flaps"
	countFallbackWrites = "writes acknowledged by fallback nodes"
	countFlapFailures   = "failed writes"
)

// flappingKey is a key with the values that its clients expect.
type flappingKey struct {
	c   *Cluster
	key ring.Key
	// readsRarely makes the clients skip half of their reads. An old context needs a new actor, so
	// only the values of such a key are checked.
	readsRarely bool

	context string   // of the last read
	read    []string // the values of the last read

	mu sync.Mutex
	// values holds the writes that no acknowledged write has replaced. It maps them to true if the
	// key must have them.
	values map[string]bool
}

// runFlapping runs the flapping phase in a new cluster, and returns the counts of what has happened.
func runFlapping(t testing.TB, seed uint64) map[string]int {
	return withBusyCluster(t, seed, func(r *busyRun) {
		o := r.newOutage(outageKind{})
		keys := []*flappingKey{
			newFlappingKey(o, "siblings", ring.DefaultType, false),
			newFlappingKey(o, "last-write-wins", lwwType, false),
			newFlappingKey(o, "old-contexts", ring.DefaultType, true),
		}

		for flap := 0; flap < flaps && !t.Failed(); flap++ {
			for _, k := range keys {
				if flap == 0 || !k.readsRarely || o.rng.IntN(2) == 0 {
					k.readContext(o.owners[0])
				}
			}

			r.runFlap(o, flap, keys)
			for _, k := range keys {
				k.check(o.owners[0])
			}
		}
	})
}

// newFlappingKey returns an unused key in the partition of the outage.
func newFlappingKey(o *outage, name, bucketType string, readsRarely bool) *flappingKey {
	key := newBusyKey(busyCase{name: name, bucketType: bucketType}, o, 0).key
	return &flappingKey{c: o.c, key: key, readsRarely: readsRarely, values: map[string]bool{}}
}

// runFlap cuts the fallback nodes off, writes on both sides, and waits until the hints are delivered.
func (r *busyRun) runFlap(o *outage, flap int, keys []*flappingKey) {
	fallbacks := []int{o.forwarder, o.bystander}
	r.c.isolateMachines(fallbacks...)
	time.Sleep(time.Duration(o.rng.IntN(8000)) * time.Millisecond) // The nodes may not have noticed the cut yet.

	for _, k := range keys {
		owner := o.owners[o.rng.IntN(len(o.owners))]
		fallback := fallbacks[o.rng.IntN(len(fallbacks))]

		var ownerClient sync.WaitGroup
		ownerClient.Go(func() { k.write(owner, fmt.Sprint("owner-", flap)) })
		if k.write(fallback, fmt.Sprint("fallback-", flap)) {
			r.counts[countFallbackWrites]++
		} else {
			r.counts[countFlapFailures]++
		}
		ownerClient.Wait()
	}

	r.c.net.HealAll()
	time.Sleep(minLease) // The network still delivers the attempts that it has held.
	if r.waitUntilInSync() {
		r.counts[countFlaps]++
	}
}

func (k *flappingKey) path() string { return keyPath(k.key.Type, k.key.Bucket, k.key.Key) }

// readContext reads the key from all owners.
func (k *flappingKey) readContext(via int) {
	k.c.waitFor("all owners of "+k.path()+" to reply", func() bool {
		resp := k.c.send(via, http.MethodGet, k.path()+"?r=all&pr=all", "", nil)
		k.context = resp.Header.Get(contextHeader)
		return resp.Status != 0 && resp.Status != http.StatusServiceUnavailable
	})
	k.read = slices.Collect(maps.Keys(k.values))
}

// write sends a value once, with the context of the last read, and reports whether it was acknowledged.
func (k *flappingKey) write(via int, value string) bool {
	header := jsonHeader.Clone()
	header.Set(contextHeader, k.context)
	resp := k.c.send(via, http.MethodPut, k.path(), `"`+value+`"`, header)

	isAcked := resp.Status == http.StatusOK || resp.Status == http.StatusNoContent
	if !isAcked && resp.Status != 0 && resp.Status != http.StatusServiceUnavailable {
		k.c.t.Errorf("PUT %s: %v", k.path(), resp)
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	k.values[value] = isAcked
	for _, replaced := range k.read {
		if isAcked {
			delete(k.values, replaced)
		} else if k.values[replaced] {
			k.values[replaced] = false // The failed write may have been applied.
		}
	}
	return isAcked
}

// check fails the test if the owners have wrong values, or more actors than the cluster has nodes.
func (k *flappingKey) check(via int) {
	n, _ := k.c.runningNode(via)
	var final vclock.Object
	hasConverged := k.c.waitForWithin(waitTimeout, "the owners of "+k.path()+" to agree", func() (reason string) {
		final, reason = k.c.readOwners(n, k.key, func(vclock.Object) {})
		return reason
	})
	if !hasConverged {
		return
	}

	var stored []string
	for _, s := range final.Siblings {
		value := strings.Trim(string(s.Value), `"`)
		stored = append(stored, value)
		if _, isExpected := k.values[value]; !isExpected {
			k.c.t.Errorf("flapping key %s: the replaced value %s has returned", k.key.Key, value)
		}
	}

	for _, value := range slices.Sorted(maps.Keys(k.values)) {
		if k.values[value] && !slices.Contains(stored, value) {
			k.c.t.Errorf("flapping key %s: the acknowledged value %s is missing from %q", k.key.Key, value, stored)
		}
	}

	if actors := len(final.Clock.Unmarked()); actors > busyNodes && !k.readsRarely {
		k.c.t.Errorf("flapping key %s: %d nodes have left %d actors in its clock", k.key.Key, busyNodes, actors)
	}
}
