package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	typedClientCount = 2
	typedBucket      = "typed"
	// maxTypedRequests keeps all operations of a key in its ledger, beyond which a retry may count
	// twice. The clients then move on to a new key.
	maxTypedRequests = 60
	sharedNames      = 3 // the elements that are added repeatedly, and the fields of a map
)

// typedWorkload is a way of using a key.
type typedWorkload struct {
	name     string
	typ      crdt.Type
	removals int // the percentage of the operations that are removes or deletes
	// deletesOnce makes the clients leave a key soon after its first delete. A later delete would hide
	// the operations that have come back.
	deletesOnce bool
}

var typedWorkloads = []typedWorkload{
	{name: "total", typ: crdt.Counter},
	{name: "totals", typ: crdt.Map},
	{name: "counter", typ: crdt.Counter, removals: 30},
	{name: "once", typ: crdt.Counter, removals: 25, deletesOnce: true},
	{name: "set", typ: crdt.Set, removals: 45},
	{name: "map", typ: crdt.Map, removals: 30},
}

// bucketTypeOf returns the name of the bucket type for a data type.
func bucketTypeOf(t crdt.Type) string { return t.String() + "s" }

// createTypedBuckets creates the bucket types with the plan's n_val, and waits until every node has
// them. It returns false if it has failed the test.
func (c *Cluster) createTypedBuckets() bool {
	for _, t := range []crdt.Type{crdt.Counter, crdt.Set, crdt.Map} {
		if !c.createBucketType(bucketTypeOf(t), fmt.Sprintf(`{"props":{"datatype":"%v","n_val":%d}}`, t, c.plan.nval)) {
			return false
		}
	}
	return true
}

// typedClient reads and updates counters, sets and maps through the coordinators of random nodes.
// It retries under one request id, and sends contexts that any client has read at any node.
type typedClient struct {
	kvClient // provides the random quorums
}

// newTypedClients returns the typed clients of a history, if its plan has any. They have their own
// random generators, so they do not change the faults or the other clients' choices.
func newTypedClients(c *Cluster, h *History) (clients []*typedClient) {
	for i := 0; i < c.plan.limitClients(typedClientCount) && c.plan.dataTypes; i++ {
		rng := rand.New(rand.NewPCG(c.plan.seed, uint64(20+i)))
		clients = append(clients, &typedClient{kvClient{
			c: c, h: h, name: fmt.Sprint("t", i), rng: rng, style: quorumStyle(rng.IntN(int(numQuorumStyles))),
		}})
	}
	return clients
}

// run sends requests until the deadline.
func (s *typedClient) run(until time.Time) {
	for time.Now().Before(until) {
		time.Sleep(time.Duration(s.rng.IntN(s.c.plan.maxThinkMillis)) * time.Millisecond)
		o := s.randomOptions()
		if s.rng.IntN(3) == 0 && !s.c.plan.isZoneHistory() {
			// An impatient request succeeds on both sides of a network partition, and is soon forwarded to
			// a second node. Both cases create concurrent siblings.
			o.R, o.W, o.DW, o.PR, o.PW, o.Sloppy, o.RepairBefore, o.Timeout = 1, 1, 1, 0, 0, true, false, o.Timeout/4
		}
		s.step(o)
	}
}

// step sends one operation with the given quorums. A removal usually has a context, which comes from
// a new read or from one of the last reads of the key.
func (s *typedClient) step(o quorum.Options) {
	w := typedWorkloads[s.rng.IntN(len(typedWorkloads))]
	k := s.chooseKey(w)
	o.Lossy, o.DataType = false, w.typ
	if s.c.plan.reaps {
		w.removals += w.removals / 2
	}
	removes := s.rng.IntN(100) < w.removals
	if s.rng.IntN(8) == 0 || removes && (w.deletesOnce || s.rng.IntN(2) == 0) {
		s.readTyped(k, o)
	}
	q := &typedRequest{write: write{key: k.key, guarantee: guaranteeFor(o, o.PW, o.W), minOwnersRead: s.c.plan.minOwnersRead(o)}}
	q.id = s.randomRequestID()
	var operation string
	s.h.mu.Lock()
	if removes && !(w.deletesOnce && slices.ContainsFunc(k.requests, (*typedRequest).isDelete)) {
		operation = s.chooseRemoval(k, q)
	} else {
		operation = s.chooseAddition(k, q)
	}
	q.start, q.description = time.Now(), fmt.Sprintf("%x %s of %s (w=%v)", q.id[:4], operation, s.name, o.W)
	if q.source != nil {
		q.description += fmt.Sprintf(" with the context %v of %s", q.source.clock, q.source.description)
	}
	k.requests = append(k.requests, q)
	s.h.mu.Unlock()
	s.sendTyped(k, q, operation, o)
}

// chooseKey returns the current key of a workload, and starts a new key if the last one is used up.
// In a reaping history, a workload with removals alternates between keys, so that a deleted key is
// left alone long enough to be reaped, and is then written again.
func (s *typedClient) chooseKey(w typedWorkload) *typedKey {
	name := w.name
	if s.c.plan.reaps && w.removals > 0 && !w.deletesOnce {
		name += fmt.Sprint(time.Now().Unix() / 4 % 3)
	}
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	k := s.h.currentTypedKeys[name]
	if k == nil || k.isUsedUp() || w.deletesOnce && slices.ContainsFunc(k.requests[:max(len(k.requests)-2, 0)], (*typedRequest).isDelete) {
		k = &typedKey{typ: w.typ, key: ring.Key{Type: bucketTypeOf(w.typ), Bucket: typedBucket, Key: fmt.Sprint(name, "-", len(s.h.typedKeys))}}
		s.h.typedKeys, s.h.currentTypedKeys[name] = append(s.h.typedKeys, k), k
	}
	return k
}

// isUsedUp reports whether the clients must move on to another key. It leaves room for the requests
// of the clients that have already chosen this key.
func (k *typedKey) isUsedUp() bool {
	return k.afterLoss || len(k.requests) >= maxTypedRequests || k.typ != crdt.Set && slices.ContainsFunc(k.requests, func(q *typedRequest) bool {
		return !q.isRemoval() && q.adds[0].digit >= digitsPerCounter-typedClientCount
	})
}

// chooseAddition makes q an increment or an add, and returns the operation as JSON. The caller must
// hold History.mu.
func (s *typedClient) chooseAddition(k *typedKey, q *typedRequest) string {
	added := item{name: s.randomName(k.typ)}
	if k.typ == crdt.Set {
		q.adds = []item{{name: fmt.Sprint("u", len(k.requests))}, added}
		return fmt.Sprintf(`{"add_all":[%q,%q]}`, q.adds[0].name, added.name)
	}
	for _, earlier := range k.requests {
		if slices.Contains(earlier.adds, added) {
			added.digit++
		}
	}
	q.adds = []item{added}
	amount := int64(1) << (digitBits * added.digit)
	if k.typ == crdt.Map {
		return fmt.Sprintf(`{"update":{%q:%d}}`, added.name, amount)
	}
	return fmt.Sprintf(`{"increment":%d}`, amount)
}

// chooseRemoval makes q a remove or a delete. It returns the operation as JSON, or "delete". The
// caller must hold History.mu.
func (s *typedClient) chooseRemoval(k *typedKey, q *typedRequest) string {
	if n := len(k.reads); n > 0 && s.rng.IntN(4) > 0 {
		q.source = k.reads[n-1-s.rng.IntN(min(n, 3))*s.rng.IntN(2)]
	}
	if k.typ == crdt.Counter || s.rng.IntN(4) == 0 || s.c.plan.reaps && s.rng.IntN(2) == 0 {
		return "delete"
	}
	q.target = s.randomName(k.typ)
	return fmt.Sprintf(`{"remove":%q}`, q.target)
}

// randomName returns one of the shared elements of a set or fields of a map, or "" for a counter.
func (s *typedClient) randomName(t crdt.Type) string {
	switch t {
	case crdt.Set:
		return fmt.Sprint("e", s.rng.IntN(sharedNames))
	case crdt.Map:
		return fmt.Sprint("f", s.rng.IntN(sharedNames), counterSuffix)
	}
	return ""
}

// randomMachine returns the machine for the next request. It avoids most of the unused machines, of
// which a recovery history has many.
func (s *typedClient) randomMachine() int {
	if active := s.c.activeMachines(); s.rng.IntN(4) > 0 {
		return active[s.rng.IntN(len(active))]
	}
	return s.rng.IntN(len(s.c.machines))
}

// readTyped reads a key through a random node, and records the value if the read succeeds.
func (s *typedClient) readTyped(k *typedKey, o quorum.Options) {
	via, start := s.randomMachine(), time.Now()
	if got, ok := s.c.get(via, k.key, o); ok {
		s.h.recordTypedRead(k, got.Object, read{key: k.key, start: start, end: time.Now(), receipt: got.Receipt, asked: s.c.zoneQuorumOf(o, via),
			description: fmt.Sprintf("the read at %s at %s (%+v)", s.c.machines[via].name, start.Format(timeFormat), got.Receipt)})
	}
}

// sendTyped sends q through random nodes, in up to three attempts, and records the outcome in q. It
// sometimes retries after an acknowledgement, like a client that did not receive the response.
func (s *typedClient) sendTyped(k *typedKey, q *typedRequest, operation string, o quorum.Options) {
	for range 1 + s.rng.IntN(3) {
		via := s.randomMachine()
		q.attempts = append(q.attempts, attempt{s.c.machines[via].name, time.Now()})
		var receipt quorum.Receipt
		ok := s.c.callCoordinator(via, func(c *quorum.Coordinator) (err error) {
			receipt, err = q.send(c, operation, o)
			if q.mayBeWritten = q.mayBeWritten || !isUnwritten(err); isUnexpectedRefusal(err) {
				s.h.recordTypedViolation(k, "%s was refused: %v", q.description, err)
			}
			return err
		})
		if q.end = time.Now(); ok && q.acked.IsZero() {
			q.asked = s.c.zoneQuorumOf(o, via)
			s.h.recordAck(&q.write, receipt)
			q.revocable = s.c.isOldRing(receipt.Ring)
		}
		if ok && s.rng.IntN(4) > 0 {
			return
		}
	}
}

// send makes one attempt of the request.
func (q *typedRequest) send(c *quorum.Coordinator, operation string, o quorum.Options) (quorum.Receipt, error) {
	var clock vclock.Clock
	if q.source != nil {
		clock = q.source.clock
	}
	if q.isDelete() {
		result, err := c.Delete(context.Background(), quorum.DeleteRequest{
			Key: q.key, Context: clock, HasContext: q.source != nil, RequestID: q.id, Attempt: len(q.attempts), Since: q.since(), Options: o,
		})
		return result.Receipt, err
	}
	parsed, _, err := crdt.ParseOperation(o.DataType, []byte(operation))
	if err != nil {
		return quorum.Receipt{}, &quorum.RefusedError{Reason: quorum.InvalidOperation, Text: err.Error()}
	}
	result, err := c.Put(context.Background(), quorum.PutRequest{
		Key: q.key, Expiry: q.expiry(), RequestID: q.id, Attempt: len(q.attempts), Since: q.since(), Options: o,
		Update: &crdt.Update{Operation: parsed, Context: clock, HasContext: q.source != nil},
	})
	return result.Receipt, err
}

// isUnwritten reports whether err promises that nothing was written; see [quorum.Coordinator.Put].
func isUnwritten(err error) bool {
	switch e := err.(type) {
	case *quorum.UnsatisfiedError:
		return !e.Written
	case *quorum.RefusedError, *quorum.LevelError, *quorum.ZoneError:
		return true
	}
	return errors.Is(err, quorum.ErrNotReady) || errors.Is(err, quorum.ErrOverloaded)
}

// isUnexpectedRefusal reports whether err blames a valid operation, or is meant only for the coordinator.
func isUnexpectedRefusal(err error) bool {
	e, ok := err.(*quorum.RefusedError)
	return ok && slices.Contains([]quorum.Reason{
		quorum.TooLarge, quorum.TooManySiblings, quorum.RequestIDReused, quorum.InvalidOperation, quorum.WrongType, quorum.ReadFirst,
		quorum.OldContext, // The ledger holds all operations of a key.
	}, e.Reason)
}
