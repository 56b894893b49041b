package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// OpenBuiltInType adds the built-in consistent type in the successor of the given ring version, which needs only a majority
// of the voters. It returns nil when that successor is decided, even if another proposal has won. The caller must know that
// no member has or will create an ordinary type with the name.
func (c *Reconfigurer) OpenBuiltInType(ctx context.Context, version uint64) error {
	ctx, cancel := context.WithTimeout(ctx, decisionTimeout)
	defer cancel()
	for delay := firstRetryDelay; ; delay = min(2*delay, pollInterval/4) {
		p := c.pollMembers(ctx, false)
		if _, isListed := p.doc.ConsistentType(ring.BuiltInConsistentType); isListed || c.cfg.Chain.Document().Version > version {
			return nil
		}
		next, waitReason, err := p.planBuiltInType(c.cfg.AnnouncedVersion)
		if err != nil {
			return err
		}
		if waitReason == "" {
			if _, waitReason = c.proposeRing(ctx, p.doc, next); waitReason == "" {
				return nil
			}
		}
		if sleepWithJitter(ctx, delay) != nil {
			return errors.New(waitReason)
		}
	}
}

// planBuiltInType returns the ring that opens the built-in consistent type, and the reason why that ring has to wait, if any.
func (p *pollResult) planBuiltInType(announcedVersion func(uuid string) uint64) (next ring.Document, waitReason string, err error) {
	if p.forkErr != nil {
		return next, "", p.forkErr
	}
	if p.accepted != nil && opensBuiltInType(encodeRing(*p.accepted)) { // Its proposer may have crashed.
		return *p.accepted, "", nil
	}
	if p.doc.HasReservation() {
		return next, "another consistent type is being created; try again", nil
	}
	// A member that skips a ring version takes its own data for an old copy. An unreachable member is therefore left out only
	// if it cannot have an earlier version than the current one.
	awaited := p.doc
	awaited.Members = slices.DeleteFunc(slices.Clone(p.doc.Members), func(m ring.Member) bool {
		_, responded := p.reports[m.UUID]
		return !responded && (p.doc.Version == 1 || announcedVersion(m.UUID) >= p.doc.Version)
	})
	next, err = p.doc.OpenBuiltInType()
	return next, checkDrained(awaited, p.reports), err
}

// LearnBuiltInType returns nil once this node's ring lists the built-in consistent type, or a majority of the voters has
// confirmed that the type did not exist when the call began.
func (c *Reconfigurer) LearnBuiltInType(ctx context.Context) error {
	for ctx.Err() == nil {
		doc := c.cfg.Chain.Document()
		if _, isListed := doc.ConsistentType(ring.BuiltInConsistentType); isListed {
			return nil
		}
		votes, err := c.readVotes(ctx, *doc)
		if err != nil {
			return err
		}
		isOutdated, mayBeOpen := false, false
		for _, vote := range votes {
			c.adoptEncodedRing(vote.Document)
			isOutdated = isOutdated || vote.Document != nil
			mayBeOpen = mayBeOpen || opensBuiltInType(vote.Acceptor.Value)
		}
		switch {
		case c.cfg.Chain.Document().Version > doc.Version:
		case isOutdated:
			return errors.New("this node could not save the current ring")
		case mayBeOpen: // Only the completion of the decision shows whether the proposal has won.
			if err := c.OpenBuiltInType(ctx, doc.Version); err != nil {
				return err
			}
		default:
			return nil
		}
	}
	return ctx.Err()
}

// opensBuiltInType reports whether an acceptor's value, which may be empty, is a ring with the built-in consistent type.
func opensBuiltInType(value []byte) bool {
	doc, err := ring.DecodeDocument(value)
	t, _ := doc.ConsistentType(ring.BuiltInConsistentType)
	return err == nil && t.Open
}

// readVotes returns the votes of a majority on the successor of doc. It uses the lowest ballot, which disturbs no proposal.
func (c *Reconfigurer) readVotes(ctx context.Context, doc ring.Document) (map[string]ballotResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	voters := listVoters(doc)
	majority := paxos.Majority(len(voters))
	req := ballotRequest{Version: doc.Version, Parent: doc.Hash()}
	var reached atomic.Int64
	votes := callMembers(ctx, c, voters, func(ctx context.Context, uuid string) (vote ballotResponse, err error) {
		if uuid == c.cfg.Self {
			vote = c.serveBallot(req)
		} else {
			vote, err = callMember[ballotResponse](ctx, c, uuid, ballotEndpoint, mustMarshal(req))
		}
		if err == nil && reached.Add(1) == int64(majority) {
			cancel()
		}
		return vote, err
	})
	if len(votes) < majority {
		return nil, fmt.Errorf("only %d of the %d voting members responded", len(votes), len(voters))
	}
	return votes, nil
}
