package cas

import (
	"slices"
	"time"

	"cartwheel/internal/model/register"
)

// A read asks only one owner, its source, for a state of any size. The owners that it asks in
// addition withhold a large state, and send only their votes. If the source fails, stalls or has
// another state than the chosen one, an owner that has voted for that state becomes the source.

// stateWish says which states an owner includes in its reply to a peek.
type stateWish uint8

const (
	noState stateWish = iota
	ordinaryState
	anyState
)

// peek is a request that a read has sent to an owner.
type peek struct {
	member    int
	wish      stateWish
	sentAt    time.Time
	isPending bool
}

// finishPeek records that an owner has replied, and whether it has withheld its state.
func (r *read) finishPeek(reply ownerReply) {
	i := slices.IndexFunc(r.peeks, func(p peek) bool { return p.member == reply.member && p.isPending })
	r.peeks[i].isPending = false

	lacksState := reply.err == nil && reply.Ballot != 0 && reply.Object.Missing()
	if lacksState && r.peeks[i].wish == ordinaryState {
		r.isLarge = true
	}
}

// awaitsLargeState reports whether a source is still expected to deliver a large state.
func (r *read) awaitsLargeState() bool {
	return r.isLarge && slices.ContainsFunc(r.peeks, func(p peek) bool {
		isSending := p.isPending && p.wish == anyState
		return isSending && r.view.PatienceWith(p.member, time.Since(p.sentAt), r.timeout) > 0
	})
}

// replaceSource asks for a large, chosen state that no source is expected to deliver. Each owner is
// the source at most once.
func (r *read) replaceSource() {
	if !r.isLarge || r.awaitsLargeState() {
		return
	}
	ballot, isChosen := r.quorum.Chosen(r.votes)
	if !isChosen {
		return
	}

	for _, vote := range r.votes {
		wasSource := slices.ContainsFunc(r.peeks, func(p peek) bool { return p.member == vote.Member && p.wish == anyState })
		if vote.Ballot == ballot && !wasSource {
			r.ask(vote.Member, anyState)
			return
		}
	}
}

func (r *read) hasVoted(member int) bool {
	return slices.ContainsFunc(r.votes, func(v register.Vote) bool { return v.Member == member })
}
