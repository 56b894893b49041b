package antientropy

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
)

const (
	// sessionIdle is after how long without a message an exchange that this node serves loses its
	// place: the member that began it may have died.
	sessionIdle = 15 * time.Second
	// sessionCalls bounds the messages of one exchange that are served at once.
	sessionCalls = 64
	// serveTime bounds how long one message waits for the throttle. Pages end well before.
	serveTime = 8 * time.Second
	// maxPairs bounds the pairs in one message, and with it the answer.
	maxPairs = 8192
	// maxHashes bounds the groups of 32 hashes in one answer, which then has at most pageBytes.
	maxHashes = pageBytes / (fanout * 8)
	// maxFetch and maxFetchBytes bound the names in one message.
	maxFetch      = 256
	maxFetchBytes = 128 << 10
)

// A session is an exchange that this node serves.
//
// There is no message that opens one: the first message of a member does, and its last one, or
// silence, ends it.
type session struct {
	last   time.Time
	active int
}

// refusal is an answer that says why there is no better one. It is no failure of either side.
type refusal struct {
	outcome outcome
	text    string
}

func (r *refusal) Error() string { return "antientropy: " + r.text }

func refuse(format string, args ...any) error {
	return &refusal{refused, fmt.Sprintf(format, args...)}
}

var (
	errBusy    = &refusal{busy, "too many concurrent anti-entropy sessions"}
	errClaimed = &refusal{claimed, "the partition is already being repaired with another member"}
)

// Sum returns a sum over the objects of a partition whose buckets have that n_val, as of a moment
// during the call. Owners with equal sums have equal objects. ok is false if there is no tree that
// can be trusted, or no such n_val.
//
// Lists ask for this: if the sums of enough owners are equal, one of them is as good as all.
func (k *Keeper) Sum(partition uint16, n int) (sum uint64, ok bool) {
	p, plan := k.part(partition), k.currentPlan()
	if p == nil || plan == nil || !slices.Contains(plan.view.Levels, n) {
		return 0, false
	}
	ok = p.readTree(n, func(t *tree) { sum = t.root.hash() })
	return sum, ok
}

// Serve answers a message of a member (by uuid), of the kinds from [cluster.KindRoots] to
// [cluster.KindEnd]. It blocks, for some seconds at most. An error means that the message was
// malformed, the store failed, or the keeper is closed. A refusal is no error: it is in the answer.
func (k *Keeper) Serve(from string, kind cluster.Kind, payload []byte) ([]byte, error) {
	// Refused before the payload is even decoded, so that a busy node pays little for it.
	done, err := k.admit(from, kind)
	if err != nil {
		return answerRefusal(err)
	}
	defer done()
	k.stats.bytesIn.Add(uint64(len(payload)))
	answer, err := k.serve(from, kind, payload)
	if err != nil {
		answer, err = answerRefusal(err)
	}
	k.stats.bytesOut.Add(uint64(len(answer)))
	return answer, err
}

// answerRefusal turns a refusal into an answer: its outcome and the reason. Other errors stay
// errors.
func answerRefusal(err error) ([]byte, error) {
	r, ok := errors.AsType[*refusal](err)
	if !ok {
		return nil, err
	}
	return append([]byte{byte(r.outcome)}, r.text...), nil
}

// admit gives a message a place among those that are served, or refuses it. The caller calls done
// after the answer.
func (k *Keeper) admit(from string, kind cluster.Kind) (done func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.closed {
		return nil, errClosed
	}
	// Marks, wishes for a scan and the end of an exchange are short. They need no place among the
	// exchanges.
	if kind == cluster.KindRescan || kind == cluster.KindDirty || kind == cluster.KindEnd {
		// The place is free at once for another member.
		if kind == cluster.KindEnd {
			delete(k.mu.sessions, from)
		}
		k.serving.Add(1)
		return k.serving.Done, nil
	}
	s, err := k.sessionLocked(from)
	if err != nil {
		return nil, err
	}
	s.active++
	k.serving.Add(1)
	return func() {
		k.mu.Lock()
		s.active--
		s.last = time.Now()
		k.mu.Unlock()
		k.serving.Done()
	}, nil
}

// sessionLocked returns the session of a member. Any message of a member without a session opens
// one, if there are not MaxExchanges already. Sessions that were silent for long make room.
//
// Example: n2 and n3 exchange with this node. n4 is told so, and tries again after about a
// second. When n2 dies without a word, its place is free after 15 s.
func (k *Keeper) sessionLocked(from string) (*session, error) {
	now := time.Now()
	s := k.mu.sessions[from]
	if s == nil {
		// Only a member without a session needs room, so only then the silent ones are looked for.
		for m, o := range k.mu.sessions {
			if o.active == 0 && now.Sub(o.last) > sessionIdle {
				delete(k.mu.sessions, m)
			}
		}
		if len(k.mu.sessions) >= k.cfg.MaxExchanges {
			return nil, errBusy
		}
		s = new(session)
		k.mu.sessions[from] = s
	}
	if s.active >= sessionCalls {
		return nil, errBusy
	}
	s.last = now
	return s, nil
}

// serve answers a message, or returns a refusal or an error.
func (k *Keeper) serve(from string, kind cluster.Kind, payload []byte) ([]byte, error) {
	r := read(payload)
	version := r.Uint(1<<64 - 1)
	if r.Err() != nil {
		return nil, r.Err()
	}
	p := k.currentPlan()
	if p == nil {
		return nil, refuse("this node has no ring yet")
	}
	// The two sides may see other owners, so an answer could not be trusted.
	if ours := p.view.Ring.Version(); ours != version {
		return nil, refuse("the request uses ring version %d, but this node has version %d", version, ours)
	}
	member, ok := p.view.Ring.Index(from)
	if !ok || member == p.view.Self {
		return nil, refuse("%q is not another member of the ring", from)
	}
	a := &responder{k: k, plan: p, from: from, member: member}
	switch kind {
	case cluster.KindRoots:
		return a.roots(r)
	case cluster.KindBranches:
		return a.branches(r)
	case cluster.KindLeaves:
		return a.leaves(r)
	case cluster.KindKeys:
		return a.keys(r)
	case cluster.KindFetch:
		return a.fetch(r)
	case cluster.KindRescan:
		return a.rescan(r)
	case cluster.KindDirty:
		return a.dirty(r)
	case cluster.KindEnd:
		return []byte{byte(answered)}, r.End()
	}
	return nil, fmt.Errorf("antientropy: unknown kind %d", kind)
}
