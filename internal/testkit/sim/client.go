package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// kvClient is the main workload. It reads, writes and deletes random keys through the coordinators
// of random nodes, and records each request in the history.
type kvClient struct {
	c              *Cluster
	h              *History
	name           string
	rng            *rand.Rand
	style          quorumStyle
	maxThinkMillis int // maximum pause between two requests
	lastReads      map[ring.Key]readResult
	ops            int
	writesRanges   bool // the client belongs to rangeClient, and deletes and writes large values more often
}

// quorumStyle selects the quorum options that a client uses.
type quorumStyle int

const (
	sloppyQuorums quorumStyle = iota // fallback nodes count towards R and W
	// ownerMajorities requires a majority of the owners (PR and PW), and makes reads repair before
	// they respond. This gives read-your-writes and monotonic reads.
	ownerMajorities
	strictQuorums // fallback nodes do not count
	numQuorumStyles
)

// clientKey returns the i-th key of the main workload.
func clientKey(i int) ring.Key {
	return ring.Key{Type: "default", Bucket: "sim", Key: fmt.Sprintf("k%d", i)}
}

// run sends requests until the deadline.
func (s *kvClient) run(until time.Time) {
	for time.Now().Before(until) {
		time.Sleep(time.Duration(s.rng.IntN(s.maxThinkMillis)) * time.Millisecond)
		if s.ops++; s.c.plan.reaps {
			s.runReapingStep()
			continue
		}
		key := clientKey(s.rng.IntN(keyCount))
		if s.rng.IntN(100) < 45 {
			s.readKey(key)
		} else {
			s.writeKey(key)
		}
	}
}

// randomOptions returns the quorum options for one request. Most requests use majorities.
func (s *kvClient) randomOptions() quorum.Options {
	o := quorum.Options{
		N: s.c.plan.nval, Lossy: s.c.plan.lastWriteWins, R: quorum.LevelQuorum, W: quorum.LevelQuorum, DW: quorum.LevelQuorum, NotFoundOK: true,
		Timeout: time.Duration(500+s.rng.IntN(4000)) * time.Millisecond,
	}
	if s.c.plan.isZoneHistory() {
		return withZoneQuorums(o, s.rng)
	}
	if s.c.plan.isReplicationHistory() {
		return s.c.withReplicationQuorums(o, s.rng)
	}
	o.Sloppy = s.style == sloppyQuorums || s.style == ownerMajorities
	if s.style == ownerMajorities {
		o.PR, o.PW, o.RepairBefore = quorum.LevelQuorum, quorum.LevelQuorum, true
		return o
	}
	switch s.rng.IntN(10) {
	case 0:
		o.R, o.W, o.DW = 1, 1, 1
	case 1:
		o.R, o.W, o.DW = quorum.LevelAll, quorum.LevelAll, quorum.LevelAll
	case 2:
		o.PR, o.PW = quorum.LevelQuorum, quorum.LevelQuorum
	case 3:
		o.RepairBefore = true
	}
	return o
}

// readKey reads a key through a random node with random quorums. If the read succeeds, it records
// the result in the history and keeps the context for the client's next write.
func (s *kvClient) readKey(key ring.Key) {
	s.readVia(s.rng.IntN(len(s.c.machines)), key, s.randomOptions())
}

// readVia reads a key through the given machine. If the read succeeds, it records the result in the
// history and keeps the context for the client's next write.
func (s *kvClient) readVia(via int, key ring.Key, o quorum.Options) {
	start := time.Now()
	got, ok := s.c.get(via, key, o)
	if !ok {
		return
	}
	s.recordResponse(got.Object, read{key: key, start: start, receipt: got.Receipt, repaired: o.RepairBefore, guarantee: guaranteeFor(o, o.PR, o.R),
		asked:       s.c.zoneQuorumOf(o, via),
		description: fmt.Sprintf("the read of %s at %s (r=%v, %+v)", s.name, s.c.machines[via].name, o.R, got.Receipt)})
	s.lastReads[key] = newReadResult(key, got.Object)
}

// recordResponse records that a response contained the object o, and checks the object's dots. r
// describes the request, and recordResponse fills in its end time and result. It ignores an empty
// object that no owner has confirmed.
func (s *kvClient) recordResponse(o vclock.Object, r read) {
	if o.Missing() && r.receipt.Primaries == 0 {
		return // the response to a forwarded write has no object
	}
	r.end, r.found = time.Now(), requestIDs(o)
	s.h.checkDots(r.key, o)
	s.h.recordRead(r)
}

// get reads a key through the given machine; see callCoordinator. The result is empty unless ok is set.
func (c *Cluster) get(via int, key ring.Key, o quorum.Options) (got quorum.GetResult, ok bool) {
	if !c.callCoordinator(via, func(c *quorum.Coordinator) (err error) {
		got, err = c.Get(context.Background(), quorum.GetRequest{Key: key, Options: o})
		return err
	}) {
		return quorum.GetResult{}, false
	}
	return got, true
}

// callCoordinator runs a request on the coordinator of the given machine, and reports whether a
// real client would have received a successful response. It returns false if the node is down, or
// has stopped during the request. It blocks while the process is frozen.
func (c *Cluster) callCoordinator(via int, do func(*quorum.Coordinator) error) bool {
	n, incarnation := c.runningNode(via)
	if n == nil {
		return false
	}
	freeze := &c.machines[via].disk.freeze
	freeze.waitForThaw()
	err := do(n.Coordinator())
	freeze.waitForThaw()
	_, current := c.runningNode(via)
	return err == nil && current == incarnation
}

// randomRequestID avoids ids that look like idempotency keys, whose records would stay for a day.
func (s *kvClient) randomRequestID() (id vclock.RequestID) {
	for i := range id {
		id[i] = byte(s.rng.Uint32())
	}
	if id.IsLasting() {
		id[0]++
	}
	return id
}

// writeKey writes or deletes a key, usually with the context of the client's last read, and records
// the request in the history.
func (s *kvClient) writeKey(key ring.Key) {
	o := s.randomOptions()
	req := quorum.PutRequest{Key: key, RequestID: s.randomRequestID(), ContentType: "text/plain", Options: o}
	kind := "blind write"
	replaces := map[vclock.RequestID]bool{}
	if lastRead := s.lastReads[key]; lastRead.context != nil && s.rng.IntN(5) > 0 {
		kind = "write"
		req.Context, replaces = lastRead.context, lastRead.writes
		if roll := s.rng.IntN(6); roll == 0 || (s.c.plan.reaps || s.writesRanges) && roll < 4 {
			kind, req.Deleted = "delete", true
		}
	} else if !s.c.plan.reaps && s.rng.IntN(6) == 0 {
		s.deleteWithoutContext(key, req.RequestID, o)
		return
	}
	description := fmt.Sprintf("%s %x of %s (w=%v)", kind, req.RequestID[:4], s.name, o.W)
	var ttl time.Duration
	var terms []int64
	if !req.Deleted {
		if ttl = s.randomTTL(); ttl > 0 {
			req.Expiry = time.Now().Add(ttl).UnixMilli()
		}
		req.Value = []byte(description)
		if ttl > 0 && keepsRequestIDs(key) {
			makeFreeable(&req)
		}
		terms = s.c.plan.addTerms(&req)
		if roll := s.rng.IntN(60); roll == 0 || s.writesRanges && roll < 5 {
			// Occasionally write a value that the store splits into chunks. With siblings, the
			// object also exceeds one transport frame.
			req.Value = append(req.Value, bytes.Repeat([]byte{' '}, 150<<10)...)
		}
	}
	w := s.h.recordWrite(write{id: req.RequestID, key: key, replaces: replaces, start: time.Now(), description: description,
		deleted: req.Deleted, ttl: ttl, terms: terms, isMajority: o.W != 1,
		guarantee: guaranteeFor(o, o.PW, o.W)})
	s.sendWithRetries(w, func(via int) bool {
		var res quorum.PutResult
		req.Attempt, req.Since = len(w.attempts), w.since()
		ok := s.c.callCoordinator(via, func(c *quorum.Coordinator) (err error) {
			res, err = c.Put(context.Background(), req)
			return err
		})
		if ok {
			s.recordResponse(res.Object,
				read{key: key, start: w.start, receipt: quorum.Receipt{N: res.Receipt.N}, description: "the response to " + description})
			w.asked = s.c.zoneQuorumOf(o, via)
			s.h.recordAck(w, res.Receipt)
		}
		return ok
	})
}

// deleteWithoutContext sends a delete for which the coordinator reads the context itself. The
// client cannot know which writes the delete replaced, so resolveDeletes works that out later.
func (s *kvClient) deleteWithoutContext(key ring.Key, id vclock.RequestID, o quorum.Options) {
	w := s.h.recordWrite(write{id: id, key: key, replaces: map[vclock.RequestID]bool{}, start: time.Now(),
		description: fmt.Sprintf("delete %x of %s without a context (w=%v)", id[:4], s.name, o.W), deletesAll: true,
		minOwnersRead: s.c.plan.minOwnersRead(o), isMajority: o.W != 1,
		guarantee: guaranteeFor(o, o.PW, o.W)})
	s.sendWithRetries(w, func(via int) bool {
		var res quorum.DeleteResult
		ok := s.c.callCoordinator(via, func(c *quorum.Coordinator) (err error) {
			res, err = c.Delete(context.Background(), quorum.DeleteRequest{
				Key: key, RequestID: id, Attempt: len(w.attempts), Since: w.since(), Options: o,
			})
			return err
		})
		switch {
		case ok && res.NotFound:
			s.recordResponse(res.Object,
				read{key: key, start: w.attempts[len(w.attempts)-1].at, receipt: res.Receipt, description: "the read before " + w.description})
		case ok:
			w.asked = s.c.zoneQuorumOf(o, via)
			s.h.recordAck(w, res.Receipt)
		}
		return ok
	})
}

// since returns the quorum.PutRequest.Since of the latest attempt. Half of the writes act as if their ids were timed.
func (w *write) since() int64 {
	isTimed := w.id[1]%2 == 0
	if !isTimed || len(w.attempts) == 1 {
		return 0
	}
	return w.attempts[0].at.Add(-vclock.ClientClockMargin).UnixMilli()
}

// sendWithRetries calls put with a random machine until put reports an acknowledgement, up to a
// random limit of one to three attempts, which it records in w. All attempts share one request id
// and count as one write, although several nodes may store it. Reaping histories never retry.
func (s *kvClient) sendWithRetries(w *write, put func(via int) bool) {
	for range 1 + s.rng.IntN(3) {
		via := s.rng.IntN(len(s.c.machines))
		w.attempts = append(w.attempts, attempt{s.c.machines[via].name, time.Now()})
		if put(via) || s.c.plan.reaps {
			return
		}
	}
}
