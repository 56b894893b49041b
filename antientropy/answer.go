package antientropy

import (
	"context"
	"errors"
	"slices"
)

// responder answers one message. Both sides must own every pair that the message names: a wrong answer could pass for a
// proof that replicas are equal.
//
// The trees change while an exchange goes on, on both sides. No answer is wrong for that: each
// tells what was true at one moment, and the peer proves nothing from a difference.
type responder struct {
	k      *Keeper
	plan   *plan
	from   string
	member int
}

// check refuses a pair that one of the two sides does not own.
func (a *responder) check(q pair) error {
	if !a.plan.shares(a.member, q) {
		return refuse("the two members do not share partition %d with n=%d in ring version %d",
			q.partition, q.n, a.plan.view.Ring.Version())
	}
	return nil
}

// readTree calls f with a tree. It returns false if there is none that can be trusted.
func (a *responder) readTree(q pair, f func(*tree)) bool {
	p := a.k.part(q.partition)
	return p != nil && p.readTree(q.n, f)
}

// roots answers which of the peer's roots differ from this node's.
func (a *responder) roots(r *reader) ([]byte, error) {
	q, err := r.roots()
	if err != nil {
		return nil, err
	}
	// Example: a bucket has just got an n_val of 5, and only the peer knows. Its keys are in other
	// trees there than here, so the sums would differ although no replica lacks anything.
	if !slices.Equal(q.levels, a.plan.view.Levels) {
		return nil, refuse("the n_val values in use differ: %v on the requesting node and %v on the responding node", q.levels, a.plan.view.Levels)
	}
	if len(q.pairs) > maxPairs {
		return nil, refuse("the request names too many Merkle trees (%d)", len(q.pairs))
	}
	b := []byte{byte(answered)}
	for i, pr := range q.pairs {
		if err := a.check(pr); err != nil {
			return nil, err
		}
		// readTree does not call the function if there is no tree to trust. Then this answer stays.
		reply := rootReply{state: stateRebuilding}
		a.readTree(pr, func(t *tree) {
			reply = rootReply{}
			if hash := t.root.hash(); hash != q.hashes[i] {
				reply = rootReply{stateDiffers, hash, uint64(t.root.count)}
			}
		})
		b = appendRoot(b, reply)
	}
	return b, nil
}

// branches answers the hashes of the branches of some trees.
func (a *responder) branches(r *reader) ([]byte, error) {
	pairs, err := r.branches()
	if err != nil {
		return nil, err
	}
	if len(pairs) > maxHashes {
		return nil, refuse("the request names too many Merkle trees (%d)", len(pairs))
	}
	b := []byte{byte(answered)}
	for _, q := range pairs {
		if err := a.check(q); err != nil {
			return nil, err
		}
		// An answer has no pairs in it: the peer knows in which order it has asked.
		if !a.readTree(q, func(t *tree) { b = appendHashes(append(b, byte(stateOK)), t.branches()) }) {
			b = append(b, byte(stateRebuilding))
		}
	}
	return b, nil
}

// leaves answers the hashes of the leaves under some branches.
func (a *responder) leaves(r *reader) ([]byte, error) {
	list, err := r.leaves()
	if err != nil {
		return nil, err
	}
	groups := 0
	b := []byte{byte(answered)}
	for _, q := range list {
		if err := a.check(q.pair); err != nil {
			return nil, err
		}
		wanted := bitsOf(q.branches)
		// The peer's request is short, and the answer 256 bytes per branch, so the bound is on the
		// answer.
		if groups += len(wanted); groups > maxHashes {
			return nil, refuse("the request names more than %d branches", maxHashes)
		}
		if !a.readTree(q.pair, func(t *tree) {
			b = append(b, byte(stateOK))
			for _, i := range wanted {
				b = appendHashes(b, t.leaves(i))
			}
		}) {
			b = append(b, byte(stateRebuilding))
		}
	}
	return b, nil
}

// bitsOf returns the numbers of the set bits, ascending.
func bitsOf(set uint32) []int {
	var list []int
	for i := range fanout {
		if set>>i&1 == 1 {
			list = append(list, i)
		}
	}
	return list
}

// refusesRepair reports whether this node must refuse the peer's repair of a partition, as it repairs the
// partition itself. If the two nodes repair it with each other, the one with the lower uuid goes
// on.
//
// Example: n1 and n2 repair partition 7 with each other, each in an exchange of its own. All objects
// would travel twice. So n1 refuses n2's repair, and n2 serves that of n1.
//
// While owners change, a node that gains the partition gets it from the present owners, who would send it as well.
func (a *responder) refusesRepair(partition uint16) bool {
	if a.k.Unsure(partition) && a.plan.gains(a.plan.view.Self, partition) && !a.plan.gains(a.member, partition) {
		return true
	}
	p := a.k.part(partition)
	if p == nil {
		return false
	}
	with := p.claimed()
	// Any other member is refused as long as the repair takes. It finds the rest later.
	return with != "" && (with != a.from || a.plan.self < a.from)
}

// keys answers a page of keys, each with its digest or object.
func (a *responder) keys(r *reader) ([]byte, error) {
	q, err := r.keys()
	if err != nil {
		return nil, err
	}
	if err := a.check(q.pair); err != nil {
		return nil, err
	}
	if a.refusesRepair(q.pair.partition) {
		return nil, errClaimed
	}
	ctx, cancel := context.WithTimeout(context.Background(), serveTime)
	defer cancel()
	pg, err := a.k.page(ctx, span{pair: q.pair, leaves: &q.leaves, after: q.after, objects: q.objects, sent: q.objects})
	if errors.Is(err, context.DeadlineExceeded) {
		// The throttle let nothing be read in time: the node is busy with its clients. That is no
		// failure.
		return nil, errBusy
	}
	if err != nil {
		return nil, err
	}
	b := appendPage([]byte{byte(answered)}, pg, q.objects)
	if q.objects {
		a.k.stats.served.Add(uint64(len(b)))
	}
	return b, nil
}

// fetch answers objects by name, as many as fit into one answer.
func (a *responder) fetch(r *reader) ([]byte, error) {
	q, names, err := r.fetch()
	if err != nil {
		return nil, err
	}
	if err := a.check(q); err != nil {
		return nil, err
	}
	if len(names) == 0 || len(names) > maxFetch {
		return nil, refuse("the request names an invalid number of keys (%d)", len(names))
	}
	ctx, cancel := context.WithTimeout(context.Background(), serveTime)
	defer cancel()
	// These objects go to a peer, so they have the full price: see pageReader.pay.
	if err := a.k.cfg.Throttle.Wait(ctx, len(names)); err != nil {
		return nil, errBusy
	}
	b := []byte{byte(answered)}
	for i, name := range names {
		// A name from another partition would be read under the wrong key, and come back as
		// missing.
		if a.plan.view.Ring.Partition(name) != q.partition {
			return nil, refuse("key %.64q does not belong to partition %d", name, q.partition)
		}
		// The object may have gone since the peer saw its digest, or have become unreadable. The
		// peer is told, and does not count the pair as repaired.
		f := fetched{}
		switch o, err := a.k.cfg.Store.Get(q.partition, name); {
		case err != nil:
			f.state = stateUnreadable
		case o.Missing():
			f.state = stateMissing
		default:
			f.object = o
		}
		// The peer asks for the rest again.
		if i > 0 && len(b)+f.object.Size()+entryBytes > pageBytes {
			break
		}
		b = appendFetched(b, f)
	}
	a.k.stats.served.Add(uint64(len(b)))
	return b, nil
}

// rescan is called when a peer has seen differences that no key shows: one of the trees is wrong.
func (a *responder) rescan(r *reader) ([]byte, error) {
	partitions, err := r.rescan()
	if err != nil {
		return nil, err
	}
	for _, partition := range partitions {
		if p := a.k.part(partition); p != nil {
			// The old trees go on answering. If this node's tree is right, nothing changes.
			p.requestScan()
		}
	}
	wake(a.k.scanSignal)
	return []byte{byte(answered)}, nil
}

// dirty takes over marks from a peer that does not own their partitions.
func (a *responder) dirty(r *reader) ([]byte, error) {
	list, err := r.dirty()
	if err != nil {
		return nil, err
	}
	for _, m := range list {
		// All marks are checked before one is taken over, as the peer then keeps all of them.
		if !a.plan.owns(m.partition) {
			return nil, refuse("this node does not own partition %d", m.partition)
		}
	}
	for _, m := range list {
		a.k.MarkDirty(m.member, m.partition)
	}
	return []byte{byte(answered)}, nil
}
