package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// retryKeyCount is the number of keys that retryClient writes. No other client writes them.
const retryKeyCount = 2

// retryClientKey returns the i-th key that retryClient writes.
func retryClientKey(i int) ring.Key {
	return ring.Key{Type: "default", Bucket: clientKey(0).Bucket, Key: fmt.Sprintf("o%d", i)}
}

// historyID returns the id under which the history records the write with the given idempotency
// key, which has at most 16 bytes. The request id that the nodes derive from the idempotency key is
// opaque to the client.
func historyID(idempotencyKey string) (id vclock.RequestID) {
	copy(id[:], idempotencyKey)
	return id
}

// withIDsFromValues returns a copy of an object that retryClient wrote, with each sibling's request
// id replaced by its historyID. This works because the value of each write equals its idempotency
// key.
func withIDsFromValues(o vclock.Object) vclock.Object {
	result := vclock.Object{Clock: o.Clock}
	for _, s := range o.Siblings {
		s.RequestID = historyID(string(s.Value))
		result.Siblings = append(result.Siblings, s)
	}
	return result
}

// idempotencyKeyPrefix starts the idempotency key, and therefore the value, of each write of
// retryClient.
const idempotencyKeyPrefix = "order-"

// idempotentWrite is a write that retryClient sends with an Idempotency-Key header.
type idempotentWrite struct {
	*write
	idempotencyKey, context string
	// sentOnce is set if the first attempt was acknowledged so quickly that no node can have
	// retried it on the client's behalf.
	sentOnce bool
}

// noRetryLatency is the time within which an acknowledgement shows that no node has retried the
// write.
const noRetryLatency = 500 * time.Millisecond

// retryClient tests idempotency keys over HTTP. It retries each write until it is acknowledged, up
// to three attempts. It also resends acknowledged writes through random nodes, often after it has
// replaced them.
type retryClient struct {
	c           *Cluster
	h           *History
	rng         *rand.Rand
	lastReads   map[ring.Key]readResult
	ackedWrites []*idempotentWrite
	ops         int
	resends     int // successful resends of acknowledged writes
}

func newRetryClient(c *Cluster, h *History, rng *rand.Rand) *retryClient {
	return &retryClient{c: c, h: h, rng: rng, lastReads: map[ring.Key]readResult{}}
}

// run reads, writes and resends until the deadline.
func (s *retryClient) run(until time.Time) {
	for time.Now().Before(until) {
		time.Sleep(time.Duration(s.rng.IntN(2*s.c.plan.maxThinkMillis)) * time.Millisecond)
		s.ops++
		key := retryClientKey(s.rng.IntN(retryKeyCount))
		switch roll := s.rng.IntN(10); {
		case roll < 3:
			s.readKey(key)
		case roll < 7 || len(s.ackedWrites) == 0:
			s.writeKey(key)
		default:
			s.resend(s.ackedWrites[s.rng.IntN(len(s.ackedWrites))])
		}
	}
}

// readKey reads a key through a random node, checks the object's dots, and keeps the context for
// the client's next write. It does not record the read in the history.
func (s *retryClient) readKey(key ring.Key) {
	n, _ := s.c.runningNode(s.rng.IntN(len(s.c.machines)))
	if n == nil {
		return
	}
	o := quorum.Options{N: s.c.plan.nval, Lossy: s.c.plan.lastWriteWins, R: quorum.LevelQuorum, NotFoundOK: true, Sloppy: true,
		Timeout: 3 * time.Second}
	got, err := n.Coordinator().Get(context.Background(), quorum.GetRequest{Key: key, Options: o})
	if err == nil {
		s.lastReads[key] = newReadResult(key, got.Object)
		s.h.checkDots(key, withHistoryIDs(key, got.Object))
	}
}

// writeKey writes a new value with a new idempotency key, usually with the context of the client's
// last read, and records the write in the history. It makes up to three attempts, and keeps an
// acknowledged write for later resends.
func (s *retryClient) writeKey(key ring.Key) {
	w := &idempotentWrite{idempotencyKey: fmt.Sprintf(idempotencyKeyPrefix+"%d", s.ops)}
	replaces := map[vclock.RequestID]bool{}
	if lastRead := s.lastReads[key]; lastRead.context != nil && s.rng.IntN(6) > 0 {
		if n, _ := s.c.runningNode(s.c.activeMachines()[0]); n != nil && n.View() != nil {
			replaces = lastRead.writes
			w.context = vclock.EncodeContext(lastRead.context, ring.Hash(n.View().Ring.Realm(), key.Name()))
		}
	}
	w.write = s.h.recordWrite(write{id: historyID(w.idempotencyKey), key: key, replaces: replaces, start: time.Now(),
		description: "write " + w.idempotencyKey})
	for try := range 3 {
		if receipt, ok := s.sendPut(w); ok {
			s.h.recordAck(w.write, receipt)
			w.sentOnce = try == 0 && time.Since(w.start) < noRetryLatency
			s.ackedWrites = append(s.ackedWrites, w)
			return
		}
	}
}

// resend sends an already acknowledged write again, with the same idempotency key.
func (s *retryClient) resend(w *idempotentWrite) {
	w.resentAt = time.Now()
	if _, ok := s.sendPut(w); ok {
		s.resends++
	}
}

// sendPut sends the write to a random node with random quorums, and records the attempt unless the
// write was already acknowledged. ok reports whether this attempt was acknowledged. Any status
// other than 204, 409 or 503 fails the test.
func (s *retryClient) sendPut(w *idempotentWrite) (receipt quorum.Receipt, ok bool) {
	via := s.rng.IntN(len(s.c.machines))
	m := s.c.machines[via]
	quorums := []string{"", "", "&w=all&pw=all", "&w=all&pw=all&dw=all"}[s.rng.IntN(4)]
	if w.acked.IsZero() {
		w.attempts = append(w.attempts, attempt{m.name, time.Now()})
	}
	header := map[string]string{"Idempotency-Key": w.idempotencyKey}
	if w.context != "" {
		header["X-Riak-Vclock"] = w.context
	}
	receipt, status, err := s.c.putHTTP(via, w.key.Bucket, w.key.Key, "timeout=3000"+quorums, w.idempotencyKey, header)
	switch {
	case status == 0, status == http.StatusServiceUnavailable, status == http.StatusConflict:
		return receipt, false
	case status != http.StatusNoContent:
		s.c.t.Errorf("%s at %s: unexpected status %d", w.description, m.name, status)
		return receipt, false
	case err != nil:
		s.c.t.Errorf("%s at %s: %v", w.description, m.name, err)
	}
	return receipt, err == nil
}

// parseReceipt parses the value of the X-Cartwheel-Receipt header.
func parseReceipt(text string) (r quorum.Receipt, err error) {
	_, err = fmt.Sscanf(text, "replicas=%d primaries=%d fallbacks=%d durable=%d n=%d ring=%d", &r.Replicas,
		&r.Primaries, &r.Fallbacks, &r.Durable, &r.N, &r.Ring)
	if err != nil {
		return r, errors.New("malformed receipt: " + text)
	}
	return r, nil
}

// timeFormat formats times in messages as minutes and seconds, because the bubble's clock starts at
// midnight.
const timeFormat = "04:05.000"

// checkResentWrites verifies that resending a replaced write has not resurrected it in final, the
// state after convergence. It checks the writes that were acknowledged at the first attempt, unless
// the history has since lost data, which may include the stored idempotency key.
// It returns the violations and the number of writes that it checked.
func checkResentWrites(acked []*idempotentWrite, writes []*write, final map[ring.Key]vclock.Object, lastLoss time.Time) (violations []string, checked int) {
	// replaced maps each replaced write to the first acknowledgement of a write that replaced it.
	replaced := map[vclock.RequestID]time.Time{}
	for _, w := range writes {
		for id := range w.replaces {
			if at, ok := replaced[id]; !w.acked.IsZero() && (!ok || w.acked.Before(at)) {
				replaced[id] = w.acked
			}
		}
	}
	for _, o := range acked {
		at, ok := replaced[o.id]
		if !ok || !o.sentOnce || !lastLoss.Before(o.start) || !o.resentAt.After(at) {
			continue
		}
		if checked++; requestIDs(final[o.key])[o.id] {
			violations = append(violations, fmt.Sprintf("key %s: %s (%+v) was resurrected by a resend: it started at %s, "+
				"was replaced at %s, and was last resent at %s", o.key.Key, o.description, o.receipt,
				o.start.Format(timeFormat), at.Format(timeFormat), o.resentAt.Format(timeFormat)))
		}
	}
	return violations, checked
}
