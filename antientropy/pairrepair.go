package antientropy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
)

// A pairRepair is the repair of one pair.
//
//	the peer has   this node has   repair
//	k: v1          k: v1, v2       the merge goes to the peer
//	k: v1          -               v1 is merged here
//	-              k: v1           v1 goes to the peer
//	k: v1          k: v2           v1 is merged here, the merge of both goes to the peer
//	k: v1          unreadable      v1 is merged here, and replaces the damaged record
type pairRepair struct {
	x      *exchange
	c      *comparison // the pair
	found  leafSet     // leaves with keys that differ
	failed bool        // a difference could not be repaired here
	unsent bool        // the peer refused an object
}

// repairKeys repairs the differences of one page. An error is the peer's or the context's.
func (m *pairRepair) repairKeys(ctx context.Context, list []difference) error {
	if len(list) == 0 {
		return nil
	}
	k := m.x.k
	for i := range list {
		// These leaves differ for a reason. verdict looks at the others.
		m.found.add(leafOfName(list[i].name))
	}
	list = slices.DeleteFunc(list, func(d difference) bool {
		// The sides know different n_vals of the bucket. By ours, the key may not belong here.
		foreign := k.cfg.N(d.name) != m.c.n
		m.failed = m.failed || foreign
		return foreign
	})
	for len(list) > 0 {
		n := len(list)
		// A pulled page had the objects in it.
		if !m.c.pull {
			var err error
			if n, err = m.fetch(ctx, list); err != nil {
				return err
			}
		}
		if err := m.mergeBoth(ctx, list[:n]); err != nil {
			return err
		}
		clear(list[:n]) // frees the memory of the objects
		list = list[n:]
	}
	return nil
}

// mergeBoth merges each side's objects into the other side.
func (m *pairRepair) mergeBoth(ctx context.Context, list []difference) error {
	var merges, sends []cluster.Item
	for i := range list {
		// here is what this node lacks, there what the peer lacks. Often only one of them is set.
		here, there := list[i].repaired()
		if !here.Missing() {
			merges = append(merges, cluster.Item{Partition: m.c.partition, N: m.c.n, Name: list[i].name, Object: here})
		}
		if !there.Missing() {
			sends = append(sends, cluster.Item{Partition: m.c.partition, N: m.c.n, Name: list[i].name, Object: there})
		}
	}
	// First this node: if it is the one that lost data, its reads are refused until it has all.
	if err := m.mergeHere(ctx, merges); err != nil {
		return err
	}
	return m.send(ctx, sends)
}

// fetch gets the peer's objects for keys that it listed by digest. All of them may need far more
// memory than there is, so it gets as many as one answer holds, at least one. It returns how many
// of the differences, from the first one on, have their objects now.
func (m *pairRepair) fetch(ctx context.Context, list []difference) (n int, err error) {
	var names []string
	var wanted []int
	for bytes := 0; n < len(list); n++ {
		if !list[n].remote.readable() {
			// The peer does not have this key, or cannot read it. There is nothing to fetch.
			continue
		}
		// The request has a limit, too.
		if bytes += len(list[n].name); len(names) == maxFetch || bytes > maxFetchBytes && len(names) > 0 {
			break
		}
		names, wanted = append(names, list[n].name), append(wanted, n)
	}
	if len(names) == 0 {
		return n, nil
	}
	answer, err := m.x.call(ctx, cluster.KindFetch, encodeFetch(m.x.version, m.c.pair, names))
	if err != nil {
		return 0, err
	}
	got, err := decodeFetched(answer, len(names))
	if err != nil {
		return 0, err
	}
	for j, f := range got {
		// The digest is made anew: the object may have changed at the peer since it listed the key.
		remote := &list[wanted[j]].remote
		remote.object, remote.digest = f.object, digestOf(f.object)
		if f.state != stateOK {
			m.failed = true // the peer had the object a moment ago
		}
	}
	if len(got) < len(wanted) {
		// The answer was full. The rest, from the first key without an object on, is fetched in the
		// next round.
		n = wanted[len(got)]
	}
	return n, nil
}

// maxMerges bounds the merges of one partition that wait in the store's queue.
const maxMerges = 512

// mergeHere merges objects into the own store and waits until they are durable. If the store
// refuses a whole batch, the exchange ends: it would refuse the next objects as well.
func (m *pairRepair) mergeHere(ctx context.Context, items []cluster.Item) error {
	k := m.x.k
	for chunk := range slices.Chunk(items, maxMerges) {
		if err := k.cfg.Throttle.Move(ctx, len(chunk)); err != nil {
			return err
		}
		// Room for all answers: the callbacks run on the store's committer, which must not wait.
		errs := make(chan error, len(chunk))
		for _, it := range chunk {
			k.cfg.Store.Merge(it.Partition, it.Name, it.Object, func(err error) { errs <- err })
		}
		var last error
		stored := 0
		for range chunk {
			if err := <-errs; err != nil {
				last = err
				continue
			}
			stored++
		}
		k.stats.here.Add(uint64(stored))
		if !k.cfg.LowOnSpace() { // the store has logged that itself
			k.logRefusals(last)
		}
		// The store refuses some objects when its queue fills up, and all when it has failed. If it is
		// low on space, it may still accept tombstones among the next objects.
		if stored == 0 && !k.cfg.LowOnSpace() {
			return fmt.Errorf("store the objects received from %s: %w", m.x.peer, last)
		}
		m.failed = m.failed || last != nil
	}
	return nil
}

// logRefusals logs that the store refuses objects from peers, once until it accepts them again. An
// exchange has thousands of batches and is repeated as long as they fail.
func (k *Keeper) logRefusals(err error) {
	if failing := err != nil; k.failing.Swap(failing) != failing && failing {
		k.log.Warn("could not store objects received through anti-entropy; will retry", "err", err)
	}
}

// send sends objects to the peer, in batches of pageBytes or one object.
func (m *pairRepair) send(ctx context.Context, items []cluster.Item) error {
	k := m.x.k
	for len(items) > 0 {
		n, size := 0, 0
		for ; n < len(items); n++ {
			cost := len(items[n].Name) + items[n].Object.Size() + entryBytes
			// An object that is larger than a page goes alone.
			if n > 0 && size+cost > pageBytes {
				break
			}
			size += cost
		}
		if m.x.refusing.Load() {
			// Another partition of this exchange has found that out. The peer does not count as
			// verified then, but what this node lacked has come (received).
			m.unsent = true
			return nil
		}
		acked, err := k.cfg.Sender.Send(ctx, m.x.peer, items[:n])
		k.stats.bytesOut.Add(uint64(size))
		for i := range n {
			if i < len(acked) && acked[i] {
				k.stats.there.Add(1)
			} else {
				m.unsent = true
			}
		}
		switch {
		case isRefusal(err) && (k.needs(replica{m.x.peer, m.c.partition}) || k.cfg.LowOnSpace()):
			// The peer may be read-only for a long time. This node needs the peer's objects or
			// tombstones all the same, so the session goes on in one direction.
			m.x.refusing.Store(true)
		case err != nil:
			return fmt.Errorf("send %d objects: %w", n, err)
		}
		items = items[n:]
	}
	return nil
}

// needs reports whether this node waits for the objects of a replica: to trust its own copy, or to be a next owner.
func (k *Keeper) needs(at replica) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.Unsure(at.partition) || k.toHearLocked(at)
}

// isRefusal reports whether the member itself refused the objects.
func isRefusal(err error) bool {
	_, ok := errors.AsType[*cluster.RefusedError](err)
	return ok
}

// A phantom is a pair that differed although no key did.
type phantom struct {
	replica
	n int
}

// verdict returns the result for the pair. If leaves differ although no key does, there was most
// often a write on its way. If it happens twice in a row, the trees may be wrong, and both sides
// scan the partition again.
//
//	leaves differ without a key   a refused object   result
//	no                            no                 same
//	no                            yes                received
//	yes, for the first time       -                  suspect
//	yes, as in the last exchange  -                  suspect, and both sides scan again
func (m *pairRepair) verdict() result {
	k, c := m.x.k, m.c
	if m.failed {
		return failed
	}
	left := c.leaves.without(m.found)
	// All leaves were marked without having been compared. Those without a difference say nothing.
	if c.whole && !m.found.empty() {
		left = leafSet{}
	}
	at := phantom{replica{m.x.peer, c.partition}, c.n}
	k.mu.Lock()
	// The leaves that differed without a key in the last exchange of this pair.
	before := k.mu.phantoms[at]
	// Either all is well now, or a scan is asked for below. In both cases the pair starts afresh.
	if again := before.common(left); left.empty() || !again.empty() {
		delete(k.mu.phantoms, at)
	} else {
		k.mu.phantoms[at] = left
	}
	twice := before.common(left)
	if !twice.empty() {
		m.x.rescan = append(m.x.rescan, c.partition)
	}
	k.mu.Unlock()
	switch {
	case left.empty() && m.unsent:
		return received
	case left.empty():
		return same
	}
	if !twice.empty() {
		k.stats.drift.Add(1)
		// No warning: this happens while a node that lost its store is filled, and needs no action.
		k.log.Info("the Merkle trees differ although all keys match; both nodes will rescan the partition",
			"peer", m.x.peer, "partition", c.partition, "n", c.n)
		c.part.requestScan()
		wake(k.scanSignal)
	}
	return suspect
}
