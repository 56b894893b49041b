package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/internal/data/scan"
	"cartwheel/node"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// staticKeyCount is the number of static keys. All owners store these keys before the first fault,
// and no client changes them, so a successful listing of their bucket must return exactly these
// keys.
const staticKeyCount = 12

// staticBucket is the bucket of the static keys.
const staticBucket = "anchors"

// staticNVal is the n_val of staticBucket.
const staticNVal = 3

// staticKeyNames returns the names of the static keys in sorted order.
func staticKeyNames() (names []string) {
	for i := range staticKeyCount {
		names = append(names, fmt.Sprintf("a%02d", i))
	}
	return names
}

// staticKey returns the full key for a name in staticBucket. Static keys are written once before
// the first fault, and never change.
func staticKey(name string) ring.Key {
	return ring.Key{Type: "default", Bucket: staticBucket, Key: name}
}

// writeStaticKeys writes each static key durably to all its owners, and records the writes and a
// convergence in h. It returns false if it has failed the test.
func (c *Cluster) writeStaticKeys(h *History) bool {
	for i, name := range staticKeyNames() {
		req := quorum.PutRequest{
			Key: staticKey(name), RequestID: vclock.RequestID{2, byte(i)}, Value: []byte("v"),
			Options: quorum.Options{N: 3, R: quorum.LevelAll, W: quorum.LevelAll, DW: quorum.LevelAll, PW: quorum.LevelAll, Timeout: 5 * time.Second},
		}
		n, _ := c.runningNode(i % c.plan.nodes)
		w := h.recordWrite(write{id: req.RequestID, key: req.Key, start: time.Now(), description: "the first write of " + name,
			terms: c.plan.addTerms(&req), isMajority: true, guarantee: func(owners int) int { return owners }})
		if !c.waitFor("all owners to store "+name, func() bool {
			res, err := n.Coordinator().Put(context.Background(), req)
			if err == nil {
				w.asked = c.zoneQuorumOf(req.Options, i%c.plan.nodes)
				h.recordAck(w, res.Receipt)
			}
			return err == nil
		}) {
			return false
		}
	}
	h.recordConvergence()
	return true
}

// listClient lists keys and buckets through random nodes, and checks each result immediately.
type listClient struct {
	c                 *Cluster
	h                 *History
	rng               *rand.Rand
	succeeded, failed int // numbers of listings
	local             int // successful listings of a single zone
}

// run sends list requests until the deadline.
func (l *listClient) run(until time.Time) {
	for time.Now().Before(until) {
		time.Sleep(time.Duration(100+l.rng.IntN(900)) * time.Millisecond)
		via := l.rng.IntN(len(l.c.machines))
		n, incarnation := l.c.runningNode(via)
		if n == nil {
			continue
		}
		q := scan.Query{Bucket: []string{staticBucket, staticBucket, clientKey(0).Bucket, ""}[l.rng.IntN(4)], Sorted: l.rng.IntN(2) == 0}
		if q.Bucket == "" && l.c.plan.newBuckets {
			// A listing of buckets depends on the smallest n_val, which newBucketClient keeps
			// changing.
			continue
		}
		q.N = l.c.plan.listNVal(q.Bucket)
		got, err := l.listSorted(n, q)
		if _, current := l.c.runningNode(via); current != incarnation {
			// The node has stopped, so a real client would have received no response. The node may
			// also have lost its disk during the listing.
			continue
		}
		if l.recordOutcome(via, q, err) {
			if violation := l.h.checkListing(q, got); violation != "" {
				l.c.t.Errorf("listing %+v at %s: %s", q, l.c.machines[via].name, violation)
			}
		}
	}
}

// recordOutcome counts the outcome of a listing through the given machine, and reports whether it
// succeeded. It fails the test for an error that the injected faults cannot explain.
func (l *listClient) recordOutcome(via int, q scan.Query, err error) bool {
	_, incomplete := errors.AsType[*scan.IncompleteError](err)
	switch {
	case err == nil:
		l.succeeded++
		return true
	case incomplete, isZoneUnavailable(err),
		errors.Is(err, context.DeadlineExceeded), errors.Is(err, scan.ErrNoRing), errors.Is(err, scan.ErrClosed):
		l.failed++
	default:
		l.c.t.Errorf("listing %+v at %s: %v", q, l.c.machines[via].name, err)
	}
	return false
}

// listSorted runs a listing and returns the names in sorted order. It returns an error if q.Sorted
// is set and the node's order was wrong. For the static bucket, it sometimes checks a count
// instead, and then returns the expected names.
func (l *listClient) listSorted(via *node.Node, q scan.Query) (names []string, err error) {
	if q.Zone, err = l.c.chooseScanZone(via, q.Bucket, l.rng); err != nil {
		return nil, err
	}
	from := via.Lister()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if q.Bucket == staticBucket && l.rng.IntN(4) == 0 {
		n, err := from.Count(ctx, q)
		if err == nil && n != staticKeyCount && l.h.staticKeysMustExist() {
			err = fmt.Errorf("the count is %d keys, want %d", n, staticKeyCount)
		}
		return staticKeyNames(), err
	}
	err = from.List(ctx, q, func(batch []string) error { names = append(names, batch...); return nil })
	if q.Sorted && !slices.IsSorted(names) {
		return nil, fmt.Errorf("a listing that must be sorted is out of order: %q", names)
	}
	if err == nil && q.Zone != "" {
		l.local++
	}
	slices.Sort(names)
	return names, err
}

// listNVal returns the n_val that a listing of the bucket may rely on. For a listing of all buckets
// (""), that is the smallest n_val.
func (p plan) listNVal(bucket string) int {
	switch bucket {
	case staticBucket:
		return staticNVal
	case "":
		return min(3, p.nval)
	}
	return p.nval
}

// staticKeysMustExist reports whether at least one owner of each static key must still have it
// despite the recorded losses. An owner can lose the keys in a power cut before it has synced them,
// or with its disk. All disk losses count as one, because the cluster converges between them.
func (h *History) staticKeysMustExist() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	unsynced, disks := 0, 0
	for _, l := range h.losses {
		if l.unsynced {
			unsynced++
		} else {
			disks = 1
		}
	}
	return unsynced == 0 || unsynced+disks < h.staticOwners
}

// checkListing checks the sorted result of a successful listing for duplicates, missing static
// keys, and names that were never written. It returns the violation, or "".
func (h *History) checkListing(q scan.Query, names []string) string {
	if duplicates := len(names) - len(slices.Compact(slices.Clone(names))); duplicates > 0 {
		return fmt.Sprintf("the listing has %d duplicates: %q", duplicates, names)
	}
	clientBucket := clientKey(0).Bucket
	switch q.Bucket {
	case staticBucket:
		if want := staticKeyNames(); h.staticKeysMustExist() && !slices.Equal(names, want) {
			return fmt.Sprintf("got %q, want %q", names, want)
		}
	case "":
		if h.staticKeysMustExist() && !slices.Contains(names, staticBucket) ||
			slices.ContainsFunc(names, func(b string) bool {
				return b != staticBucket && b != clientBucket && b != replaceBucket && b != freshBucket && b != pauseBucket && b != rangeBucket
			}) {
			return fmt.Sprintf("unexpected list of buckets: %q", names)
		}
	default:
		written := map[string]bool{}
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, w := range h.writes {
			written[w.key.Key] = true
		}
		for _, name := range names {
			if !written[name] {
				return fmt.Sprintf("the listed key %q was never written", name)
			}
		}
	}
	return ""
}

// checkConverged verifies that every node lists exactly the live keys and buckets. final is the
// object of each key after convergence.
func (l *listClient) checkConverged(final map[ring.Key]vclock.Object) {
	var want []string
	for key, o := range final {
		if key.Bucket == clientKey(0).Bucket && len(shownValues(o, l.c.plan.lastWriteWins)) > 0 {
			want = append(want, key.Key)
		}
	}
	slices.Sort(want)
	for _, i := range l.c.activeMachines() {
		n, _ := l.c.runningNode(i)
		for _, q := range []scan.Query{{Bucket: clientKey(0).Bucket}, {Bucket: staticBucket, Sorted: true}, {}} {
			if q.Bucket == "" && l.c.plan.newBuckets {
				continue
			}
			q.N = l.c.plan.listNVal(q.Bucket)
			got, err := l.listSorted(n, q)
			// Retry, because stale gossip may briefly mark a member as down.
			for try := 0; err != nil && try < 6; try++ {
				time.Sleep(10 * time.Second)
				got, err = l.listSorted(n, q)
			}
			if err != nil {
				l.c.t.Errorf("after convergence, listing %+v at %s: %v", q, l.c.machines[i].name, err)
				continue
			}
			violation := l.h.checkListing(q, got)
			if q.Bucket == clientKey(0).Bucket && !slices.Equal(got, want) {
				violation = fmt.Sprintf("got %q, want %q", got, want)
			}
			if violation != "" {
				l.c.t.Errorf("after convergence, listing %+v at %s: %s", q, l.c.machines[i].name, violation)
			}
			l.succeeded++
		}
	}
}
