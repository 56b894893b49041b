package antientropy

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

const (
	// pollInterval is how often Run checks for work without being woken, because a member may have
	// gone down or a backoff may have expired.
	pollInterval = time.Second
	// backoffMin and backoffMax limit the delay after a session that failed or left differences.
	backoffMin = time.Second
	backoffMax = 30 * time.Second
	// backoffPostponed replaces backoffMax after a session that only had to wait for a copy or for a
	// tree. Those end without a signal, and a recovery or a membership change is waiting.
	backoffPostponed = 4 * time.Second
)

// A scheduler chooses the next job from what the other parts are waiting for.
type scheduler struct {
	*environment
	trees      *treeSet
	ledger     *ledger
	recovery   *recovery
	rebalancer *rebalancer
	peers      map[string]*peerState // by member; guarded by stateMu
}

// A peerState is the scheduler's state for one member.
type peerState struct {
	jobState
	lastRoutine time.Time // the start of the last routine session
}

// A jobState lets one job run at a time, with a backoff after a failure.
type jobState struct {
	active   bool      // a job is running
	failures int       // number of consecutive failed jobs
	retryAt  time.Time // no job starts before this time
}

func (s *jobState) mayStart(now time.Time) bool { return !s.active && !now.Before(s.retryAt) }
func (s *jobState) resetBackoff()               { s.failures, s.retryAt = 0, time.Time{} }

// finishJob ends the running job. After an error, it sets and returns a backoff of minWait or more.
func (s *jobState) finishJob(err error, minWait time.Duration) time.Duration {
	if s.active = false; err == nil {
		s.resetBackoff()
		return 0
	}
	// The backoff doubles from 1 s up to its limit, with 50% jitter.
	limit := backoffMax
	if cluster.IsUnreadable(err) {
		limit = cluster.UnreadableRetryDelay
	} else if errors.Is(err, errPostponed) {
		limit = backoffPostponed
	}
	wait := max(minWait, min(backoffMin<<min(s.failures, 10), limit))
	s.failures, s.retryAt = s.failures+1, time.Now().Add(timeutil.Jitter(wait, wait/2))
	return wait
}

// A job is either a session with a member, or the forwarding of dirty marks to it.
type job struct {
	member     string
	partitions []uint16                // the partitions of the session; nil means all
	marks      map[replicaID]dirtyMark // if not nil, these marks are sent instead of running a session
}

// Run builds the trees and runs sessions until ctx is done. It returns nil after all its goroutines
// have exited. Call it only once.
//
// One goroutine scans partitions, one raises floors, and up to Config.MaxExchanges goroutines run
// jobs, at most one per member. Run checks for work every second, and immediately when a partition
// is marked, a member comes back, the scans have finished, or a job has finished.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.trees.buildTrees(ctx) })
	slots := make(chan struct{}, m.cfg.MaxExchanges)
	// The random delay keeps nodes that start together from running their sessions at the same
	// time.
	nextRoutine := time.Now().Add(rand.N(m.cfg.Interval))
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		now := time.Now()
		if p := m.syncWithRing(); p != nil {
			// A liveness change makes new comparisons due, so record it before choosing jobs.
			m.ledger.recordLiveness(p)
			m.recovery.clearRecovered(p)
			if j, ok := m.floors.nextFloorJob(p, now); ok {
				wg.Go(func() {
					m.floors.runFloorJob(ctx, p, j)
					concurrent.Wake(m.jobSignal)
				})
			}
			// Only this goroutine fills slots, so the send never blocks.
			for len(slots) < cap(slots) {
				j, ok := m.scheduler.chooseJob(p, now, &nextRoutine)
				if !ok {
					break
				}
				m.scheduler.setActive(j.member, true)
				slots <- struct{}{}
				// If the ring changes during the job, the peer refuses its requests.
				wg.Go(func() {
					m.runJob(ctx, p, j)
					<-slots
					concurrent.Wake(m.jobSignal)
				})
			}
		}
		select {
		case <-ctx.Done():
		case <-m.jobSignal:
		case <-ticker.C:
		}
	}
	return nil
}

// Wake resets all backoffs and makes Run check for work immediately. Call it when a member has come
// back. Wake also calls recordLiveness, which may invalidate earlier verifications.
func (m *Manager) Wake() {
	if p := m.currentPlacement(); p != nil {
		m.ledger.recordLiveness(p)
	}
	m.stateMu.Lock()
	for _, state := range m.scheduler.peers {
		state.resetBackoff()
	}
	m.floors.resetBackoff()
	m.stateMu.Unlock()
	concurrent.Wake(m.jobSignal)
}

// peerStateLocked returns the scheduler's state for a member, and creates the state if necessary.
func (sc *scheduler) peerStateLocked(member string) *peerState {
	s := sc.peers[member]
	if s == nil {
		s = new(peerState)
		sc.peers[member] = s
	}
	return s
}

// runJob runs a job and marks its member as inactive. If the job fails, it sets a backoff for the
// member. While the store is low on space and no membership change is copying, a session covers all
// partitions instead of those of the job.
func (m *Manager) runJob(ctx context.Context, p *placement, j job) {
	start, lowOnSpace := time.Now(), m.cfg.LowOnSpace()
	if lowOnSpace && !p.isCopying() {
		// Compare all partitions. Those that cannot be repaired now stay urgent, and would
		// otherwise starve the others.
		j.partitions = nil
	}
	var err error
	if j.marks != nil {
		err = m.sendMarks(ctx, p, j.member, j.marks)
	} else {
		err = m.runSession(ctx, j.member, j.partitions)
	}
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	var minWait time.Duration
	if lowOnSpace {
		minWait = lowSpaceBackoff(time.Since(start))
	}
	if wait := m.scheduler.peerStateLocked(j.member).finishJob(err, minWait); err != nil && ctx.Err() == nil {
		m.log.Debug("anti-entropy with a member failed; will retry", "peer", j.member, "wait", wait, "err", err)
	}
}

// setActive records whether a job with the member is running, so that the member gets no second job.
func (sc *scheduler) setActive(member string, active bool) (wasActive bool) {
	sc.stateMu.Lock()
	defer sc.stateMu.Unlock()
	state := sc.peerStateLocked(member)
	wasActive, state.active = state.active, active
	return wasActive
}

// prunePeersLocked deletes the state of members that are not part of the placement.
func (sc *scheduler) prunePeersLocked(p *placement) {
	maps.DeleteFunc(sc.peers, func(member string, state *peerState) bool {
		_, ok := p.view.Ring.Index(member)
		return !ok && !state.active // runJob still updates the state of an active peer.
	})
}

// chooseJob returns the most urgent job, in this order:
//
//  1. A session for partitions that are dirty, recovering, or needed for a membership change.
//  2. The forwarding of marks for partitions that this node does not own.
//  3. A session for partitions that have not been verified since a member went down or came up.
//  4. The routine session, if it is due. chooseJob then advances *nextRoutine.
//
// A node whose store has failed starts no sessions. A node that is low on space during a membership
// change starts only the sessions that the change is waiting for.
//
// Only Run calls chooseJob, so no other job can start for the chosen member in the meantime. A
// concurrent call of Exchange is the exception, and only causes duplicate work.
func (sc *scheduler) chooseJob(p *placement, now time.Time, nextRoutine *time.Time) (job, bool) {
	sc.stateMu.Lock()
	usable := func(member string) bool {
		state := sc.peerStateLocked(member)
		return member != p.self && p.isUp(member) && state.mayStart(now)
	}
	var peers []string
	// Any member that is up can accept marks, but a session needs shared partitions.
	available := make(map[string]bool)
	for _, member := range p.view.Ring.Members() {
		if available[member.UUID] = usable(member.UUID); available[member.UUID] && len(p.shared[member.UUID]) > 0 {
			peers = append(peers, member.UUID)
		}
	}
	if sc.cfg.Fenced() != nil && !sc.cfg.LowOnSpace() {
		peers = nil // A read-only store cannot accept objects. The peers fetch what they lack in their own sessions.
	}
	sc.stateMu.Unlock()
	if sc.cfg.LowOnSpace() && p.isCopying() {
		if j, ok := sc.findSessionJob(p, peers, sc.isAwaitedLocked); ok {
			return j, true
		}
		peers = nil // Members serve only a few sessions at a time, and the new owners need those slots.
	}
	if j, ok := sc.findSessionJob(p, peers, sc.isUrgentLocked); ok {
		return j, true
	}
	if to, marks := sc.ledger.marksToForward(p, func(member string) bool { return available[member] }); marks != nil {
		return job{member: to, marks: marks}, true
	}
	// For example, n2 coordinates a write that n3 misses, and then restarts. The dirty mark is
	// lost, so all owners compare their replicas again.
	if j, ok := sc.findSessionJob(p, peers, func(key replicaID) bool { return !sc.ledger.isVerified(key) }); ok {
		return j, true
	}
	if now.Before(*nextRoutine) || len(peers) == 0 {
		return job{}, false
	}
	// No known difference is left. The routine session finds the unknown ones.
	*nextRoutine = now.Add(timeutil.Jitter(sc.cfg.Interval, sc.cfg.Interval/2))
	return job{member: sc.nextRoutinePeer(p, peers, now)}, true
}

// nextRoutinePeer picks the peer whose last routine session started longest ago, and records that
// its turn has come. Among equals, it picks the peer with the least recently verified partition.
// Taking turns keeps a peer whose sessions always fail from blocking the others.
func (sc *scheduler) nextRoutinePeer(p *placement, peers []string, now time.Time) string {
	sc.stateMu.Lock()
	defer sc.stateMu.Unlock()
	// oldest returns the least recent verification of a partition that is shared with the member,
	// or zero if some partition has never been verified.
	oldest := func(member string) time.Time {
		at := now
		for _, id := range p.shared[member] {
			if v := sc.ledger.verificationOf(replicaID{member, id.partition}).at; v.Before(at) {
				at = v
			}
		}
		return at
	}
	best := slices.MinFunc(peers, func(a, b string) int {
		if c := sc.peers[a].lastRoutine.Compare(sc.peers[b].lastRoutine); c != 0 {
			return c
		}
		return oldest(a).Compare(oldest(b))
	})
	// Record the turn now, so that it counts even if the session fails.
	sc.peers[best].lastRoutine = now
	return best
}

// findSessionJob returns a job for the first of the peers that has replicas for which wantedLocked
// is true. The job covers all such partitions that have valid local trees and do not wait for this
// node's zone. wantedLocked is called with stateMu held.
func (sc *scheduler) findSessionJob(p *placement, peers []string, wantedLocked func(replicaID) bool) (job, bool) {
	sc.stateMu.Lock()
	defer sc.stateMu.Unlock()
	// One session covers all wanted partitions of a member, so that they share its requests.
	for _, member := range peers {
		var list []uint16
		for _, id := range p.shared[member] {
			// The trees of a partition are adjacent in the list, and a session covers all of them.
			key := replicaID{member, id.partition}
			if len(list) > 0 && list[len(list)-1] == id.partition || !wantedLocked(key) || sc.waitsForOwnZoneLocked(p, key) {
				continue
			}
			if state := sc.trees.localPartition(id.partition); state != nil {
				// A session would skip a partition without trees, so it waits for its scan.
				if _, ready := state.treeStatus(); ready {
					list = append(list, id.partition)
				}
			}
		}
		if len(list) > 0 {
			return job{member: member, partitions: list}, true
		}
	}
	return job{}, false
}

// isUrgentLocked reports whether a replica must be compared ahead of others, because it is dirty or
// this node is waiting for its objects.
func (sc *scheduler) isUrgentLocked(key replicaID) bool {
	return sc.ledger.isDirty(key) || sc.isAwaitedLocked(key)
}

// isAwaitedLocked reports whether this node must still receive the objects of a replica, either to
// recover the partition or for a membership change.
func (sc *scheduler) isAwaitedLocked(key replicaID) bool {
	return sc.recovery.recovering.has(key.partition) && sc.ledger.verificationOf(key).receivedSeq <= sc.recovery.recoveringSeqLocked(key.partition) ||
		sc.rebalancer.needsCopyFromLocked(key)
}

// needsObjectsFrom reports whether this node needs the objects of a replica, either to recover the
// partition or to become its next owner.
func (sc *scheduler) needsObjectsFrom(key replicaID) bool {
	sc.stateMu.Lock()
	defer sc.stateMu.Unlock()
	return sc.recovery.recovering.has(key.partition) || sc.rebalancer.needsCopyFromLocked(key)
}
