package cas

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// maxRoundTime limits one attempt of a batch, because a membership change waits for it. Each step that transfers a large
// state adds its transfer time.
const maxRoundTime = 10 * time.Second

// round proposes a batch of requests for one key.
type round struct {
	s       *Service
	batch   []*pending // the requests that have no result yet
	lastErr error      // why the previous attempt was refused, or nil in the first attempt

	// run sets these fields for one attempt.
	*route
	deadline time.Time
	timer    *time.Timer
	// transferTime is the time that allowTransfer has added.
	transferTime time.Duration
}

// run makes one attempt to get a proposal chosen, and responds to the requests if it succeeds. After errRefused, another
// attempt may succeed.
func (r *round) run(key ring.Key) (err error) {
	if r.s.isStopped() {
		return quorum.ErrClosed
	}
	if r.route, err = r.s.begin(key); err != nil {
		return err
	}
	defer r.s.end(r.route)
	if err := r.view.Clock.Confirm(); err != nil {
		return err
	}
	if !slices.Contains(r.owners, r.view.Self) {
		return errors.New("this node no longer owns the key")
	}
	r.transferTime = 0
	timeout := min(time.Until(r.latestDeadline()), maxRoundTime)
	r.deadline, r.timer = time.Now().Add(timeout), time.NewTimer(timeout)
	defer r.timer.Stop()

	local, err := r.s.cfg.Store.Peek(r.key)
	if err != nil && !errors.Is(err, storage.ErrCorrupt) { // A prepare treats a corrupt record as missing.
		return err
	}
	state, err := register.StateOf(local.Object)
	if err != nil {
		return err
	}
	// If only other owners have a large state, the prepare may time out, and the request then goes to one of them.
	r.allowTransfer(local.Object.Size())

	mayShortcut := r.lastErr == nil && !slices.ContainsFunc(r.batch, func(p *pending) bool { return p.needsPrepare })
	if mayShortcut {
		if r.answerByRead(&state); len(r.batch) == 0 {
			return nil
		}
	}
	// Without a healthy majority, a prepare comes first. If it fails, the requests are known not to be applied.
	if local.CanSkipPrepare && mayShortcut && r.quorum.IsMet(func(m int) bool { return r.health(m) == healthy }) {
		return r.propose(state, state.Ballot, state.Ballot)
	}
	number := max(local.Promise, r.s.seenRound.Load()) + 1
	if state, err = r.prepare(number, state); err != nil {
		return err
	}
	after := register.StartOfRound(number)
	for _, p := range r.batch {
		state, after = state.Resolve(p.winner, after)
	}
	return r.propose(state, after, 0)
}

// latestDeadline returns the time until which some request of the batch waits.
func (r *round) latestDeadline() time.Time {
	return slices.MaxFunc(r.batch, func(a, b *pending) int { return a.deadline.Compare(b.deadline) }).deadline
}

// allowTransfer extends the attempt by the transfer time of a state, for as long as a request waits.
func (r *round) allowTransfer(bytes int) {
	extra := valuesize.TransferTime(int64(bytes))
	if extra == 0 {
		return
	}

	r.transferTime += extra
	r.deadline = r.deadline.Add(min(extra, r.latestDeadline().Sub(r.deadline)))
	r.timer.Reset(time.Until(r.deadline))
}

// countRound counts a round trip between the owners for the receipts of the batch.
func (r *round) countRound() {
	for _, p := range r.batch {
		p.rounds++
	}
}

// prepare wins the round with the given number, and returns the highest state among local and the states of a majority.
//
// The majority must include this node's store. An owner that has lost its promises finds out from the stores of the other
// owners which rounds may be in use (invariant L4).
func (r *round) prepare(number uint64, local register.State) (register.State, error) {
	r.s.stats.prepares.Add(1)
	r.countRound()
	p := newPoll(r.route)
	r.s.voteLocally(storage.Vote{Key: r.key, Kind: storage.Prepare, Round: number, Done: p.deliverLocal})
	request := voteRequest{key: r.key, round: number, known: local.Ballot}
	p.sendToOthers(cluster.KindPrepare, request.encode(), r.deadline)
	promises, err := r.awaitQuorum(p, true)
	if err != nil {
		return local, err
	}
	highest := slices.MaxFunc(promises, func(a, b ownerReply) int { return cmp.Compare(a.Ballot, b.Ballot) })
	if highest.Ballot <= local.Ballot {
		return local, nil
	}
	if register.BallotOf(highest.Object) != highest.Ballot {
		return local, r.describe(highest.member, errMalformed)
	}
	return register.StateOf(highest.Object)
}

// propose applies the batch to base, and responds to the requests once a majority has voted for the result. See
// [register.State.Next] for after, and [register.Acceptor.Propose] for held.
func (r *round) propose(base register.State, after, held register.Ballot) error {
	// No caller is still waiting for a request that has expired during the prepare.
	if r.failExpired(); len(r.batch) == 0 {
		return nil
	}
	requests := make([]*register.Request, len(r.batch))
	for i, p := range r.batch {
		requests[i] = &p.Request
	}
	next, results := base.Next(after, requests, r.s.cfg.Now())
	p, object := newPoll(r.route), next.Object()
	r.allowTransfer(object.Size())
	sent, stored, err := r.sendProposal(p, storage.Vote{Key: r.key, Kind: storage.Propose, Object: object, Held: held})
	if sent {
		r.countRound()
		for _, request := range requests {
			request.Proposed = true
		}
	}
	if err != nil {
		return err
	}
	votes, err := r.awaitQuorum(p, false)
	if err == nil {
		for i, request := range r.batch {
			request.done(Response{Result: results[i], Receipt: r.receipt(len(votes), true), Rounds: request.rounds}, nil)
		}
		r.batch = nil
	}
	// The next round starts from the durable local state, so it has to wait for this proposal.
	r.timer.Reset(time.Until(r.deadline))
	select {
	case <-stored:
	case <-r.timer.C:
	case <-r.s.stop:
	}
	return err
}

// sendProposal passes a proposal to the local store, and sends it to the other owners as soon as the store has granted it.
// sent says that some owner may have the proposal. stored is closed when the local store has finished.
func (r *round) sendProposal(p *poll, vote storage.Vote) (sent bool, stored <-chan struct{}, err error) {
	granted, finished := make(chan struct{}), make(chan struct{})
	vote.Proposed = func() { close(granted) }
	vote.Done = func(result storage.VoteResult, err error) {
		p.deliverLocal(result, err)
		close(finished)
	}
	r.s.voteLocally(vote)
	select {
	case <-granted:
	case <-finished:
	case <-r.timer.C:
		return true, finished, quorum.ErrTimeout // The store may still accept the proposal, and repair would spread it.
	case <-r.s.stop:
		return true, finished, quorum.ErrClosed
	}
	select {
	case <-granted:
		r.s.stats.proposals.Add(1)
		request := voteRequest{key: r.key, object: vote.Object}
		p.sendToOthers(cluster.KindAccept, request.encode(), r.deadline)
		return true, finished, nil
	default:
	}
	local := <-p.replies
	if local.err == nil {
		return false, finished, r.noteRefusal(local)
	}
	// A store that has failed may have been in the middle of applying the proposal.
	return errors.Is(local.err, storage.ErrFenced) && !errors.Is(local.err, storage.ErrNoSpace), finished, local.err
}

// awaitQuorum returns the replies of a quorum that has granted the request, and that includes this node if needsSelf is
// true. The first refusal ends the step, because waiting for the remaining owners could take as long as the slowest of them.
func (r *round) awaitQuorum(p *poll, needsSelf bool) (granted []ownerReply, err error) {
	hasGranted := func(m int) bool {
		return slices.ContainsFunc(granted, func(g ownerReply) bool { return g.member == m })
	}
	for !r.quorum.IsMet(hasGranted) || needsSelf && !hasGranted(r.view.Self) {
		if !p.isPossible() {
			return nil, p.failure(errNoMajority)
		}
		select {
		case reply := <-p.replies:
			switch {
			case reply.err != nil && needsSelf && reply.member == r.view.Self:
				return nil, reply.err
			case reply.err != nil:
				p.addFailure(reply)
			case !reply.Granted:
				return nil, r.noteRefusal(reply)
			default:
				granted = append(granted, reply)
			}
		case <-r.timer.C:
			return nil, p.failure(quorum.ErrTimeout)
		case <-r.s.stop:
			return nil, p.failure(quorum.ErrClosed)
		}
	}
	return granted, nil
}

// noteRefusal remembers the promise because of which an owner has refused, and returns errRefused.
func (r *round) noteRefusal(reply ownerReply) error {
	r.s.stats.refusedRounds.Add(1)
	r.s.notePromise(reply.Promise)
	return errRefused
}

// notePromise makes this node's next rounds start above an owner's promise.
func (s *Service) notePromise(promise uint64) {
	for seen := s.seenRound.Load(); seen < promise && !s.seenRound.CompareAndSwap(seen, promise); {
		seen = s.seenRound.Load()
	}
}
