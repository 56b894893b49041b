package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// proposeRing runs both Paxos phases for next as the successor of doc, and then adopts and
// distributes the result. It returns the decided ring, which may be another proposer's, or nil and
// the reason for the failure.
func (c *Reconfigurer) proposeRing(ctx context.Context, doc, next ring.Document) (decided *ring.Document, reason string) {
	if err := next.Validate(); err != nil {
		return nil, err.Error()
	}
	c.mu.Lock()
	c.highest = c.highest.Next()
	req := ballotRequest{Version: doc.Version, Parent: doc.Hash(), Ballot: c.highest, Split: isSplit(doc, next)}
	c.mu.Unlock()
	all, need := requiredVoters(doc, next)
	promised, reason := c.runPaxosPhase(ctx, all, need, req)
	if reason != "" {
		return nil, reason
	}
	if req.Split {
		promised = slices.DeleteFunc(promised, func(a paxos.Acceptor) bool { return !sameSurvivors(a.Value, next) })
	}
	req.Value = paxos.Choose(encodeRing(next), promised)
	if _, reason = c.runPaxosPhase(ctx, all, need, req); reason != "" {
		return nil, reason
	}
	chosen, err := ring.DecodeDocument(req.Value)
	if err != nil {
		return nil, err.Error() // unreachable, because acceptors validate the ring
	}
	// Some members must receive the ring before this node adopts it. Afterwards, this node no
	// longer knows the removed members, and the other survivors of a split would treat it as
	// belonging to another part.
	c.sendRing(ctx, chosen, func(uuid string) bool { return !isMember(&chosen, uuid) || req.Split && !IsRemoved(&chosen, uuid) }, doc)
	if err := c.Adopt(chosen); err != nil && c.cfg.Chain.Document().Version < chosen.Version {
		return nil, err.Error()
	}
	c.sendRing(ctx, chosen, func(string) bool { return true }, chosen)
	return &chosen, ""
}

// sendRing sends a decided ring to those members of the ring recipients for which include returns
// true. It ignores failures, because a member also receives the ring with the next poll.
func (c *Reconfigurer) sendRing(ctx context.Context, decided ring.Document, include func(uuid string) bool, recipients ring.Document) {
	uuids := slices.DeleteFunc(otherMembers(recipients, c.cfg.Self), func(uuid string) bool { return !include(uuid) })
	request := mustMarshal(progressRequest{Version: decided.Version, Document: encodeRing(decided)})
	callMembers(ctx, c, uuids, func(ctx context.Context, uuid string) (progressResponse, error) {
		return callMember[progressResponse](ctx, c, uuid, progressEndpoint, request)
	})
}

// runPaxosPhase sends a prepare or accept request to the voters whose UUIDs are in all. It returns
// the states of the acceptors that granted the request, or a reason if there are fewer than need.
// It also adopts any higher ballot or newer ring from the responses.
func (c *Reconfigurer) runPaxosPhase(ctx context.Context, all []string, need int, req ballotRequest) (granted []paxos.Acceptor, reason string) {
	request := mustMarshal(req)
	responses := callMembers(ctx, c, all, func(ctx context.Context, uuid string) (ballotResponse, error) {
		if uuid == c.cfg.Self {
			return c.serveBallot(req), nil
		}
		return callMember[ballotResponse](ctx, c, uuid, ballotEndpoint, request)
	})
	for _, a := range responses {
		c.mu.Lock()
		if a.Acceptor.Promised.Compare(c.highest) > 0 {
			c.highest = a.Acceptor.Promised // so that the next attempt uses a higher ballot
		}
		c.mu.Unlock()
		c.adoptEncodedRing(a.Document)
		if a.Granted {
			granted = append(granted, a.Acceptor)
		} else {
			reason = a.Reason
		}
	}
	if len(granted) < need {
		return nil, fmt.Sprintf("only %d of %d voting members agreed, but %d are required; %s",
			len(granted), len(all), need, cmp.Or(reason, "the other members did not respond"))
	}
	return granted, ""
}
