package quorum

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func refusedError(r Reason) error {
	return &RefusedError{Reason: r, Text: fmt.Sprint("refused for ", r)}
}

// deliver simulates a call over the link. It runs do on the remote node after the link's delay, and
// the reply returns without delay. It calls expire instead if the link fails or the budget runs out
// first.
func (l *link) deliver(budget time.Duration, do func(reply func(func())), expire func()) {
	l.calls.Add(1)
	l.mu.Lock()
	delay, cut, silent, breaks := l.delay, l.cut, l.unresponsive, l.breaks
	l.mu.Unlock()
	if cut {
		expire()
		return
	}
	if breaks {
		time.AfterFunc(delay, expire)
		return
	}
	var once sync.Once
	deadline := time.AfterFunc(budget, func() { once.Do(expire) })
	if silent {
		return
	}
	run := func() {
		do(func(reply func()) {
			once.Do(func() {
				deadline.Stop()
				reply()
			})
		})
	}
	if delay == 0 {
		run()
		return
	}
	time.AfterFunc(delay, run)
}

func (l *link) Read(r Read) {
	l.reads.Add(1)
	if r.MayWithhold {
		l.withholdable.Add(1)
	}
	if r.Digest {
		l.digests.Add(1)
	}
	l.deliver(r.Budget, func(reply func(func())) {
		l.node.checkTarget(r.Target)
		a := l.node.store.read(r)
		if !a.Object.Missing() {
			l.objects.Add(1)
		}
		reply(func() { r.Done(a) })
	}, func() { r.Done(ReadReply{Err: refusedError(Unreachable)}) })
}

func (l *link) Merge(m Merge) {
	l.deliver(m.Budget, func(reply func(func())) {
		o, err := vclock.DecodeObject(m.Encoded)
		if err != nil || !o.Equal(m.Object) {
			panic("object and encoding differ")
		}
		l.node.checkTarget(m.Target)
		if m.For != "" {
			l.hints.Add(1)
		}
		l.node.store.merge(m.Target, o, func(w WriteReply) { reply(func() { m.Done(w) }) })
	}, func() { m.Done(WriteReply{Err: refusedError(Unreachable)}) })
}

func (l *link) Forward(f Forward) {
	l.deliver(f.Budget, func(reply func(func())) {
		l.node.cluster.wg.Go(func() {
			res, err := l.node.coordinator.Coordinate(context.Background(), f.Request, f.StandIn)
			if !f.Request.ReturnBody {
				res.Object = vclock.Object{}
			}
			reply(func() { f.Done(res, err) })
		})
	}, func() { f.Done(PutResult{}, refusedError(Unreachable)) })
}

// WasHeardWithin implements Pinger.
func (l *link) WasHeardWithin(time.Duration) bool { return !l.node.cluster.isIdle }

func (l *link) Ping(budget time.Duration, done func(error)) {
	respond := func(reply func(func())) { reply(func() { done(nil) }) }
	l.deliver(budget, respond, func() { done(refusedError(Unreachable)) })
}

// localReplica is a node's own replica, which is a link that can also assign dots.
type localReplica struct {
	*link
	store *memStore
}

func (localReplica) WasHeardWithin(time.Duration) bool { return true }

func (l localReplica) Mint(m Mint) {
	l.node.checkTarget(m.Target)
	l.store.mint(m)
}

// recordKey returns the key under which memStore stores an object, or the hint for an owner.
func recordKey(owner, name string) string {
	if owner == "" {
		return name
	}
	return owner + "|" + name
}

// checkTarget makes the same check as the real server: a node is called as an owner only for keys
// that it owns, and as a fallback only for other keys.
func (n *testNode) checkTarget(t Target) {
	r := n.cluster.ring
	owns := r.Owns(n.index, t.Partition, t.N)
	// In the copying stage, an owner of one placement can be a fallback node of the other.
	if owner, ok := r.Index(t.For); t.For == "" && !owns || t.For != "" && (owner == n.index || owns && r.Stage() != ring.StageCopying || !ok || !r.Owns(owner, t.Partition, t.N)) {
		n.cluster.t.Errorf("node %d was asked for %q, of owners %v", n.index, t.For, r.Preference(t.Partition)[:t.N])
	}
}

func (s *memStore) read(r Read) ReadReply {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readErr != nil {
		return ReadReply{Err: s.readErr}
	}
	o := s.records[r.Name].Object
	if r.For != "" {
		o = vclock.Object{}
		for _, owner := range r.Owners {
			o, _ = vclock.Merge(o, s.records[recordKey(owner, r.Name)].Object)
		}
	}
	a := ReadReply{Missing: o.Missing(), Did: r.Did == s.applied && s.applied != vclock.RequestID{}, Digest: o.Digest()}
	a.Withheld = r.MayWithhold && o.ValueBytes() > cmp.Or(s.maxOrdinary, valuesize.MaxOrdinary)
	if !r.Digest && !a.Withheld {
		a.Object = o
	}
	if r.AllowStub && a.Object.CanBeStub() {
		a.Object, a.Err = vclock.DecodeStub(o.AppendStub(nil, 0))
	}
	return a
}

func (s *memStore) merge(t Target, o vclock.Object, done func(WriteReply)) {
	name := recordKey(t.For, t.Name)
	s.mu.Lock()
	err := s.writeErr
	if t.For != "" && err == nil {
		err = s.hintErr
	}
	if err == nil {
		rec, _ := s.records[name].Merge(o)
		rec.Object = s.records[name].Object.WithoutLateCopies(o, rec.Object, func(vclock.Sibling) vclock.Time { return s.replacedAt })
		s.records[name] = rec
	}
	s.mu.Unlock()
	s.afterFsync(func() { done(WriteReply{Durable: err == nil && !s.volatile, Err: err}) })
}

// afterFsync runs f after the simulated fsync.
func (s *memStore) afterFsync(f func()) {
	if s.fsync == 0 {
		f()
		return
	}
	time.AfterFunc(s.fsync, f)
}

func (s *memStore) mint(m Mint) {
	s.mu.Lock()
	err := s.writeErr
	if m.For != "" && err == nil {
		err = s.hintErr
	}
	if err != nil {
		s.mu.Unlock()
		m.Done(vclock.Object{}, WriteReply{Err: err})
		return
	}
	name := recordKey(m.For, m.Name)
	rec := s.records[name]
	if m.Base != nil {
		rec, _ = rec.Merge(*m.Base)
		s.records[name] = rec
	}

	isRetry := m.InBase || rec.Object.HasRequest(m.Write.RequestID) || rec.Object.Replaced(m.Write.RequestID)
	if m.Update != nil {
		if rec, err = s.updateLocked(name, m); err != nil {
			s.mu.Unlock()
			m.Done(vclock.Object{}, WriteReply{Err: err})
			return
		}
	} else if !isRetry {
		m.Write.Time = s.clock.Now(rec.Object.LatestTime())
		rec = rec.Put(m.Write, s.actors)
		s.records[name] = rec
		s.mints++
	}
	failed := s.failCommit
	s.mu.Unlock()
	m.Minted(rec.Object)
	s.afterFsync(func() {
		if failed != nil {
			m.Done(vclock.Object{}, WriteReply{Err: failed})
			return
		}
		m.Done(rec.Object, WriteReply{Durable: !s.volatile})
	})
}
