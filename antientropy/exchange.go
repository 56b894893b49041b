package antientropy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

// A result says what an exchange found out about a pair. Later ones prove more.
//
//	pending -> skipped -> failed -> suspect -> received -> same
//
// A partition with several pairs has the first of their results in this line.
type result uint8

const (
	pending  result = iota // nothing yet, or the exchange ended early
	skipped                // one side has no tree, or repairs the partition with another member
	failed                 // a difference could not be repaired
	suspect                // the trees differ, but no key does
	received               // this side has all that the peer has, but the peer's store refused what it lacks
	same                   // equal at some moment since the exchange began, or repaired and durable on both sides
)

// A comparison is one pair in an exchange.
//
// The steps of an exchange narrow down what may differ: all pairs, those whose roots differ, their
// leaves, the keys in these leaves.
type comparison struct {
	pair
	part      *part
	gen       uint64 // of the partition when the exchange began
	result    result
	count     uint64  // keys here when the roots were last compared
	peerCount uint64  // keys at the peer then
	leaves    leafSet // leaves that may differ
	whole     bool    // one side lacks most keys, so all leaves count as different
	pull      bool    // this side lacks them, so the peer sends objects instead of digests
}

// An exchange compares the pairs that this node shares with one peer and repairs what differs.
//
// Example: the peer lacks key k, in leaf 12 of branch 5 of partition 17. All else is equal.
//
//	this node asks                              the peer answers
//	roots of all shared pairs                   partition 17 differs
//	    a pause of 1 s: writes arrive that were on their way
//	root of 17 once more                        still differs
//	branches of 17                              32 hashes, of which number 5 differs from ours
//	leaves of branch 5                          32 hashes, of which number 12 differs
//	    a pause of 1 s
//	leaves of branch 5 once more                number 12 still differs
//	and once more when the repair begins        number 12 still differs
//	keys in leaf 12                             their names and digests, without k
//	takes k, with its object (Sender)           k is durable
//	end
//
// When nothing differs, only the first message is sent, and the last.
type exchange struct {
	k           *Keeper
	plan        *plan
	peer        string
	version     uint64
	begun       uint64 // see Keeper.mu.seq
	comparisons []*comparison
	rescan      []uint16    // partitions that differ twice in a row although no key does; guarded by k.mu
	refusing    atomic.Bool // the peer's store refuses objects
}

var errActive = errors.New("antientropy: a session with this member is already in progress")

// Exchange compares all partitions that are shared with a member (by uuid) and repairs both sides.
// It blocks for two pauses and the repair. nil means that every partition was verified.
//
// Run does this by itself, in its own order. Tests call Exchange to have it done now.
func (k *Keeper) Exchange(ctx context.Context, member string) error {
	k.mu.Lock()
	s := k.peerLocked(member)
	taken := s.active
	s.active = true
	k.mu.Unlock()
	if taken {
		// Run is exchanging with this member.
		return errActive
	}
	defer func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		s.active = false
	}()
	return k.exchange(ctx, member, nil)
}

// exchange is Exchange for some partitions, ascending; nil means all. The caller has marked the
// peer as active: two exchanges at once with one member would find and repair the same differences.
func (k *Keeper) exchange(ctx context.Context, member string, only []uint16) error {
	p := k.followRing()
	if p == nil {
		return errors.New("antientropy: there is no ring yet")
	}
	x := &exchange{k: k, plan: p, peer: member, version: p.view.Ring.Version()}
	for _, q := range p.shared[member] {
		if only != nil {
			if _, wanted := slices.BinarySearch(only, q.partition); !wanted {
				continue
			}
		}
		x.comparisons = append(x.comparisons, &comparison{pair: q, part: k.part(q.partition)})
	}
	if len(x.comparisons) == 0 {
		return fmt.Errorf("antientropy: this node shares none of the requested partitions with %q", member)
	}
	k.mu.Lock()
	k.mu.seq++
	// What was marked dirty or unsure before this moment, the exchange can prove to be repaired.
	// What is marked later it cannot: it may have compared the partition already.
	x.begun = k.mu.seq
	k.mu.Unlock()
	began := time.Now()
	// These counters are of all exchanges, so with two at once the log tells a little too much.
	here, there := k.stats.here.Load(), k.stats.there.Load()
	err := x.run(ctx)
	left := k.recordResults(x)
	k.log.Debug("anti-entropy session finished", "peer", member, "pairs", len(x.comparisons), "left", left,
		"repaired here", k.stats.here.Load()-here, "repaired there", k.stats.there.Load()-there,
		"took", time.Since(began), "err", err)
	switch {
	case err != nil:
		return fmt.Errorf("anti-entropy session with %s: %w", member, err)
	case left > 0:
		return fmt.Errorf("anti-entropy session with %s: could not verify %d of the partitions", member, left)
	}
	return nil
}

// recordResults records what the exchange proved, and returns how many partitions it did not
// verify.
//
//	result     the pair counts as verified   this node has all of the peer's
//	same       yes                           yes
//	received   no                            yes
//	others     no                            not proven
func (k *Keeper) recordResults(x *exchange) (left int) {
	proven := make(map[uint16]result) // by partition: the least result of its pairs
	for _, c := range x.comparisons {
		r := c.result
		if gen, ready := c.part.state(); !ready || gen != c.gen {
			// The tree was found wrong since the exchange began, so what was compared with it
			// proves nothing.
			r = pending
		}
		if before, seen := proven[c.partition]; seen {
			// A partition with buckets of n=3 and n=5 has two pairs. It is as good as the worse
			// one.
			r = min(r, before)
		}
		proven[c.partition] = r
	}
	now := time.Now()
	k.mu.Lock()
	for partition, r := range proven {
		at := replica{x.peer, partition}
		v := k.mu.verified[at]
		if r < same {
			left++
		} else {
			v.at, v.begun = now, x.begun
			if m, ok := k.mu.dirty[at]; ok && m.seq < x.begun {
				delete(k.mu.dirty, at)
			}
		}
		if r >= received {
			// This is enough to trust the own copy again (canTrust), also when the peer lacks
			// something.
			v.received = x.begun
			k.mu.verified[at] = v
		}
	}
	k.mu.Unlock()
	if p := k.currentPlan(); p != nil {
		k.clearMarks(p)
	}
	return left
}

// run compares the pairs step by step and repairs those that differ. An error ends the exchange.
func (x *exchange) run(ctx context.Context) error {
	var open []*comparison
	for _, c := range x.comparisons {
		var ready bool
		if c.gen, ready = c.part.state(); !ready {
			// Nothing can be said of a partition while it is scanned.
			c.result = skipped
			continue
		}
		open = append(open, c)
	}
	// Each step below keeps the pairs that still differ.
	open, err := x.compareRoots(ctx, open)
	// The first message shows whether the peer takes part at all.
	x.k.stats.count(err)
	if err != nil {
		return err
	}
	// The peer serves few exchanges at once, and can give this one's place away.
	defer x.sendEnd(ctx)
	if len(open) > 0 {
		x.k.noteKeys(x, open)
		// A write that was on its way has arrived after the pause. A busy partition may differ again, by
		// another write; its leaves show that.
		_ = timeutil.Sleep(ctx, x.k.cfg.Pause)
		if open, err = x.compareRoots(ctx, open); err != nil {
			return err
		}
	}
	// lacking goes straight to the repair. For the others it is worth finding out which leaves
	// differ.
	similar, lacking := splitBySize(open)
	if similar, err = x.compareLeaves(ctx, similar); err != nil {
		return err
	}
	return x.repair(ctx, append(lacking, similar...))
}

// splitBySize separates the pairs of which one side has less than a quarter of the other's keys.
// Nearly all of their leaves differ, so it would be of no use to compare them.
//
// Example: a node with an empty disk has 0 of 10,000 keys. It gets all of them in pages with objects
// (pull), instead of names first and objects later.
func splitBySize(open []*comparison) (similar, lacking []*comparison) {
	for _, c := range open {
		c.pull = c.count*4 < c.peerCount
		c.whole = c.pull || c.peerCount*4 < c.count
		if c.whole {
			c.leaves = allLeaves()
			lacking = append(lacking, c)
		} else {
			similar = append(similar, c)
		}
	}
	return similar, lacking
}

// sendEnd tells the peer that the exchange is over, and which partitions to scan again. Errors do
// not matter: the peer notices the end by the silence, and a wrong tree in an exchange of its own.
func (x *exchange) sendEnd(ctx context.Context) {
	x.k.mu.Lock()
	// The repairs of several partitions have added to this list at once.
	rescan := x.rescan
	x.k.mu.Unlock()
	if len(rescan) > 0 {
		if _, err := x.call(ctx, cluster.KindRescan, encodeRescan(x.version, rescan)); err != nil {
			x.k.log.Debug("could not request a partition rescan from the peer", "peer", x.peer, "err", err)
		}
	}
	if _, err := x.call(ctx, cluster.KindEnd, request(x.version)); err != nil {
		x.k.log.Debug("could not notify the peer that the anti-entropy session has finished", "peer", x.peer, "err", err)
	}
}

// call sends a message to the peer of this exchange.
func (x *exchange) call(ctx context.Context, kind cluster.Kind, payload []byte) ([]byte, error) {
	return x.k.call(ctx, x.peer, kind, payload)
}

// call sends a message. It returns the answer without its outcome byte. Other outcomes than
// answered come as a refusal.
func (k *Keeper) call(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, k.cfg.CallTimeout)
	defer cancel()
	k.stats.bytesOut.Add(uint64(len(payload)))
	answer, err := k.cfg.Call(ctx, member, kind, payload)
	k.stats.bytesIn.Add(uint64(len(answer)))
	if err != nil {
		return nil, err
	}
	// Later versions may know other outcomes. None of them can be an answer.
	if len(answer) == 0 || answer[0] > byte(claimed) {
		return nil, fmt.Errorf("%w: bad outcome", errMalformed)
	}
	if o := outcome(answer[0]); o != answered {
		return nil, &refusal{o, fmt.Sprintf("%s refused the request: %s", member, answer[1:])}
	}
	return answer[1:], nil
}
