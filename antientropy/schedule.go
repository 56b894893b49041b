package antientropy

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/base/timeutil"
)

const (
	// tick is how often Run looks for work without being woken: a member may have died, or the wait
	// after a failure may be over.
	tick = time.Second
	// backoffMin and backoffMax bound the wait after an exchange that failed or left differences.
	backoffMin = time.Second
	backoffMax = 30 * time.Second
)

// A peer is what the scheduler knows of a member.
type peer struct {
	active   bool      // this node is exchanging with the member, or sending marks
	regular  time.Time // start of the last regular exchange
	failures int       // in a row
	retry    time.Time // no exchange before this time
}

// A job is one thing to do with a member.
type job struct {
	member     string
	partitions []uint16              // to exchange; nil means all
	marks      map[replica]dirtyMark // to send instead of an exchange
}

// Run keeps trees and replicas up to date until ctx ends. It returns nil after everything that it
// began has ended. It is called once.
//
// Two kinds of goroutines work here: one scans partitions, and up to MaxExchanges do jobs with other
// members, one job per member at a time.
//
// What wakes Run, besides the ticker: a mark, a member that is back, trees that are complete, and
// the end of a job.
func (k *Keeper) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { k.buildTrees(ctx) })
	slots := make(chan struct{}, k.cfg.MaxExchanges)
	// Nodes that start together do not all begin an exchange at the same moment.
	regular := time.Now().Add(rand.N(k.cfg.Interval))
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for ctx.Err() == nil {
		now := time.Now()
		// Without a ring there is nobody to compare with. The ticker looks again.
		if p := k.followRing(); p != nil {
			// A member that came back makes some marks and comparisons due, so this comes before
			// the choice.
			k.noteMembers(p)
			k.clearMarks(p)
			// Only this goroutine fills slots, so the send below never waits.
			for len(slots) < cap(slots) {
				j, ok := k.nextJob(p, now, &regular)
				if !ok {
					break
				}
				slots <- struct{}{}
				// The job keeps the plan that it was chosen by. If the ring changes meanwhile, the
				// peer refuses.
				wg.Go(func() {
					k.runJob(ctx, p, j)
					<-slots
					wake(k.jobSignal)
				})
			}
		}
		select {
		case <-ctx.Done():
		case <-k.jobSignal:
		case <-ticker.C:
		}
	}
	return nil
}

// Wake is called when a member has returned: work that waits for the member begins at once.
func (k *Keeper) Wake() {
	if p := k.currentPlan(); p != nil {
		k.noteMembers(p)
	}
	k.mu.Lock()
	for _, s := range k.mu.peers {
		// The pause after failures was for a member that did not answer.
		s.failures, s.retry = 0, time.Time{}
	}
	k.mu.Unlock()
	wake(k.jobSignal)
}

// peerLocked returns what is known of a member, and makes an empty entry for a new one.
func (k *Keeper) peerLocked(member string) *peer {
	s := k.mu.peers[member]
	if s == nil {
		s = new(peer)
		k.mu.peers[member] = s
	}
	return s
}

// runJob does a job and decides when the member may have the next one.
func (k *Keeper) runJob(ctx context.Context, p *plan, j job) {
	began, low := time.Now(), k.cfg.LowOnSpace()
	if low && !p.copying() {
		// Partitions that cannot be repaired now stay urgent, and would keep all others from their turn.
		j.partitions = nil
	}
	var err error
	if j.marks != nil {
		err = k.sendMarks(ctx, p, j.member, j.marks)
	} else {
		err = k.exchange(ctx, j.member, j.partitions)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.peerLocked(j.member)
	s.active = false
	if err == nil {
		s.failures, s.retry = 0, time.Time{}
		return
	}
	// 1 s, 2 s, 4 s, up to 30 s, each varied by half.
	wait := min(backoffMin<<min(s.failures, 10), backoffMax)
	if low {
		wait = max(wait, restWhenLow(time.Since(began)))
	}
	s.failures++
	s.retry = time.Now().Add(timeutil.Jitter(wait, wait/2))
	if ctx.Err() == nil {
		k.log.Debug("anti-entropy with a member failed; will retry", "peer", j.member, "wait", wait, "err", err)
	}
}

// nextJob chooses a job and marks its member as active.
func (k *Keeper) nextJob(p *plan, now time.Time, regular *time.Time) (job, bool) {
	j, ok := k.chooseJob(p, now, regular)
	if ok {
		k.mu.Lock()
		k.peerLocked(j.member).active = true
		k.mu.Unlock()
	}
	return j, ok
}

// chooseJob looks for work in this order:
//
//  1. partitions that are dirty or unsure;
//  2. marks of partitions that this node does not own;
//  3. partitions not compared since a member came or went;
//  4. the regular exchange, if it is due.
//
// Only Run calls chooseJob, so a member that it found free stays free. The exception is a caller of
// Exchange; then some work is done twice.
func (k *Keeper) chooseJob(p *plan, now time.Time, regular *time.Time) (job, bool) {
	k.mu.Lock()
	usable := func(member string) bool {
		s := k.peerLocked(member)
		return member != p.self && p.alive(member) && !s.active && !now.Before(s.retry)
	}
	var peers []string
	// Any live member may take over marks. Only members that share partitions can be compared with.
	able := make(map[string]bool)
	for _, m := range p.view.Ring.Members() {
		if able[m.UUID] = usable(m.UUID); able[m.UUID] && len(p.shared[m.UUID]) > 0 {
			peers = append(peers, m.UUID)
		}
	}
	if k.cfg.Fenced() != nil && !k.cfg.LowOnSpace() {
		peers = nil // the store could not keep their objects; they fetch themselves what they lack
	}
	k.mu.Unlock()
	if k.cfg.LowOnSpace() && p.copying() {
		if j, ok := k.firstWith(p, peers, k.awaitedLocked); ok {
			return j, true
		}
		peers = nil // members serve few sessions at once, and the new owners need them
	}
	if j, ok := k.firstWith(p, peers, k.urgentLocked); ok {
		return j, true
	}
	if to, marks := k.marksFor(p, func(member string) bool { return able[member] }); marks != nil {
		return job{member: to, marks: marks}, true
	}
	// Example: n2 has coordinated a write that n3 missed, and restarts. Nobody remembers that n3
	// lacks the write, so all owners compare once more after the restart.
	if j, ok := k.firstWith(p, peers, func(at replica) bool { return !k.comparedLocked(at) }); ok {
		return j, true
	}
	if now.Before(*regular) || len(peers) == 0 {
		return job{}, false
	}
	// All that is known to be needed is done. The regular exchange finds what nobody knows of.
	*regular = now.Add(timeutil.Jitter(k.cfg.Interval, k.cfg.Interval/2))
	return job{member: k.nextRegularPeer(p, peers, now)}, true
}

// nextRegularPeer returns the member whose last regular exchange began longest ago. If there are
// several, it returns the one with the oldest verified partition. By turns, as a member with which
// every exchange fails must not block the others.
func (k *Keeper) nextRegularPeer(p *plan, peers []string, now time.Time) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	// When the last exchange with the member proved its oldest partition equal. Zero if one never
	// was.
	oldest := func(member string) time.Time {
		at := now
		for _, q := range p.shared[member] {
			if v := k.mu.verified[replica{member, q.partition}].at; v.Before(at) {
				at = v
			}
		}
		return at
	}
	best := slices.MinFunc(peers, func(a, b string) int {
		if c := k.mu.peers[a].regular.Compare(k.mu.peers[b].regular); c != 0 {
			return c
		}
		return oldest(a).Compare(oldest(b))
	})
	// Noted at the start: a member whose exchanges fail has had its turn.
	k.mu.peers[best].regular = now
	return best
}

// firstWith returns an exchange with the first peer that shares a wanted partition, for all wanted
// partitions whose trees can be compared.
func (k *Keeper) firstWith(p *plan, peers []string, wantedLocked func(replica) bool) (job, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	// All wanted partitions of one member go into one exchange, as they share its messages.
	for _, member := range peers {
		var list []uint16
		for _, q := range p.shared[member] {
			// The pairs of one partition follow each other, and an exchange takes all of them.
			if len(list) > 0 && list[len(list)-1] == q.partition || !wantedLocked(replica{member, q.partition}) {
				continue
			}
			if part := k.part(q.partition); part != nil {
				// Without a tree the partition would be skipped anyway. It becomes a job after its
				// scan.
				if _, ready := part.state(); ready {
					list = append(list, q.partition)
				}
			}
		}
		if len(list) > 0 {
			return job{member: member, partitions: list}, true
		}
	}
	return job{}, false
}

// urgentLocked reports whether a replica is to be compared before others.
func (k *Keeper) urgentLocked(at replica) bool {
	_, dirty := k.mu.dirty[at]
	return dirty || k.awaitedLocked(at)
}

// awaitedLocked reports whether this node still has to receive the objects of a replica: for a recovering partition, or
// for a membership change.
func (k *Keeper) awaitedLocked(at replica) bool {
	return k.Unsure(at.partition) && k.mu.verified[at].received <= k.markedLocked(at.partition) || k.toHearLocked(at)
}
