package quorum

import (
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/ring"
)

// peer holds the coordinator's latency statistics for one member. It is safe for concurrent use.
type peer struct {
	mu            sync.Mutex
	latency       latencyEstimator // for reads
	slowestAck    recentPeak       // for acknowledgements of writes
	slowestUpdate recentPeak       // for successful updates that this node has forwarded to the peer

	// These fields are atomic instead of guarded by mu, because every write updates them.
	pendingWrites atomic.Int64 // number of writes in flight
	lastAckAt     atomic.Int64 // time of the latest acknowledgement, as a time.Duration
	lastUpdateAt  atomic.Int64 // likewise for the latest successful update that this node has forwarded
}

// peers holds the statistics of all members across ring versions. It keeps a table for each ring in
// use, so that a request can look up a peer by its member index.
type peers struct {
	start time.Time // the origin of all times that the coordinator stores as durations

	mu       sync.RWMutex
	latest   peerTable // for the ring that was added last
	previous peerTable // for the previous ring, which requests in flight may still use
}

// peerTable holds the peers of one ring, indexed by member.
type peerTable struct {
	ring  *ring.Ring
	peers []*peer
}

func newPeers() *peers { return &peers{start: time.Now()} }

// forRing returns the peers of r, indexed by member. When it sees a new ring, it builds a table
// that carries over the statistics of existing members.
func (p *peers) forRing(r *ring.Ring) []*peer {
	p.mu.RLock()
	latest, previous := p.latest, p.previous
	p.mu.RUnlock()
	switch r {
	case latest.ring:
		return latest.peers
	case previous.ring:
		return previous.peers
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// Another request may have built the table while this one waited for the lock.
	if p.latest.ring == r {
		return p.latest.peers
	}
	// Members that are in neither of the two tables are forgotten, so memory does not grow with the
	// cluster's history.
	next := peerTable{ring: r}
	for _, m := range r.Members() {
		found := p.latest.findByUUID(m.UUID)
		if found == nil {
			found = new(peer)
		}
		next.peers = append(next.peers, found)
	}
	p.latest, p.previous = next, p.latest
	return next.peers
}

// findByUUID returns the peer with the given UUID, or nil.
func (t *peerTable) findByUUID(uuid string) *peer {
	if t.ring != nil {
		if i, ok := t.ring.Index(uuid); ok {
			return t.peers[i]
		}
	}
	return nil
}

// now returns the time since the coordinator was created. All times in the cores use this clock.
func (p *peers) now() time.Duration { return time.Since(p.start) }

// recordRead adds a sample of the peer's read latency.
func (p *peer) recordRead(elapsed, now time.Duration) {
	p.mu.Lock()
	p.latency.add(elapsed, now)
	p.mu.Unlock()
}

// recordTransfer is like recordRead, for a reply with size bytes of values.
func (p *peer) recordTransfer(elapsed time.Duration, size int64, now time.Duration) {
	p.mu.Lock()
	p.latency.addTransfer(elapsed, size, now)
	p.mu.Unlock()
}

// recordReadFailure makes the peer rank last until new samples arrive.
func (p *peer) recordReadFailure(now time.Duration) {
	p.mu.Lock()
	p.latency.penalize(now)
	p.mu.Unlock()
}

// recordAck records that the peer has acknowledged a write. An acknowledgement that took longer
// than minWait extends the timeout that unresponsiveAt uses.
func (p *peer) recordAck(elapsed, minWait, now time.Duration) {
	p.lastAckAt.Store(int64(now))
	if elapsed > minWait {
		p.mu.Lock()
		p.slowestAck.add(elapsed, now)
		p.mu.Unlock()
	}
}

// recordUpdate records that the peer has coordinated a forwarded update successfully.
func (p *peer) recordUpdate(elapsed, now time.Duration) {
	p.lastUpdateAt.Store(int64(now))

	p.mu.Lock()
	defer p.mu.Unlock()
	p.slowestUpdate.add(elapsed, now)
}

// timeForUpdate returns how long a forwarded update may take on the peer before its delay is unusual.
func (p *peer) timeForUpdate(now time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return 2 * p.slowestUpdate.get(now)
}

// timePerWrite is the additional time that a peer gets for each other write in flight, because it
// commits writes in batches. The value is several times the real cost of a write.
const timePerWrite = time.Millisecond

// hangTimeout is how long a peer that shows signs of life may go without acknowledging any write.
// It separates a busy disk, which stalls for seconds, from a hung one.
const hangTimeout = 5 * time.Second

// unresponsiveAt returns the time at which the peer counts as unresponsive for a write that was
// sent at sentAt. lastHeard is the time at which anything last arrived from the peer.
//
// The peer gets minWait from its last sign of life. It gets up to a second if it has many writes in
// flight or was recently slow, in which case it gets twice its slowest latency. Without this
// extension, slow disks would cause hints for writes that the owners acknowledge anyway, which
// would double the write load and keep the disks slow. A peer that shows signs of life but
// acknowledges nothing gets hangTimeout plus transferTime.
//
// With the defaults and a long request timeout, the results are:
//
//	traffic from the peer                         unresponsive after
//	none, and only this write is in flight        250 ms
//	none, and 500 writes are in flight            749 ms
//	none, and a recent write took 400 ms          800 ms
//	signs of life, but no acknowledgements        5 s
func (p *peer) unresponsiveAt(sentAt, minWait, transferTime, lastHeard, now time.Duration) time.Duration {
	timeout := minWait + time.Duration(p.pendingWrites.Load()-1)*timePerWrite // excluding this write
	p.mu.Lock()
	timeout = max(timeout, 2*p.slowestAck.get(now))
	p.mu.Unlock()
	// The acknowledgement of any write is progress. It shows that the disk works, so this write
	// will be committed soon.
	lastProgress := max(sentAt, time.Duration(p.lastAckAt.Load()))
	// Every sign of life restarts the normal timeout, but only an acknowledgement restarts
	// hangTimeout.
	return min(max(lastProgress, lastHeard)+max(minWait, min(timeout, maxHedgeDelay)), lastProgress+hangTimeout+transferTime)
}

// latencyRank returns a coarse measure of the peer's average read latency, in which lower is faster
// (see latencyEstimator.rank).
func (p *peer) latencyRank(now time.Duration) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.latency.rank(now)
}

func (p *peer) p95Latency() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.latency.p95()
}
