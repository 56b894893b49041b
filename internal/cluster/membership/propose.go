package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// propose tries to decide that next follows doc. It returns the ring that was decided, which may be another one, or why none
// was.
func (c *Changer) propose(ctx context.Context, doc, next ring.Document) (decided *ring.Document, why string) {
	if err := next.Validate(); err != nil {
		return nil, err.Error()
	}
	c.mu.Lock()
	c.highest = c.highest.Next()
	step := ballotStep{Version: doc.Version, Parent: doc.Hash(), Ballot: c.highest, Alone: goesAlone(doc, next)}
	c.mu.Unlock()
	all, need := electorate(doc, next)
	promised, why := c.ballot(ctx, all, need, step)
	if why != "" {
		return nil, why
	}
	if step.Alone {
		promised = slices.DeleteFunc(promised, func(a paxos.Acceptor) bool { return !sameSurvivors(a.Value, next) })
	}
	step.Value = paxos.Choose(encodeRing(next), promised)
	if _, why = c.ballot(ctx, all, need, step); why != "" {
		return nil, why
	}
	chosen, err := ring.DecodeDocument(step.Value)
	if err != nil {
		return nil, err.Error() // no acceptor takes such a value
	}
	// Those who go must hear of it while this node still knows them, and all who go on alone while they still know this node.
	c.hand(ctx, chosen, func(uuid string) bool { return !member(&chosen, uuid) || step.Alone && !Removed(&chosen, uuid) }, doc)
	if err := c.Take(chosen); err != nil && c.cfg.Chain.Document().Version < chosen.Version {
		return nil, err.Error()
	}
	c.hand(ctx, chosen, func(string) bool { return true }, chosen)
	return &chosen, ""
}

// hand gives a decided ring to some members of another one. Who misses it gets it with the next poll.
func (c *Changer) hand(ctx context.Context, decided ring.Document, to func(uuid string) bool, of ring.Document) {
	uuids := slices.DeleteFunc(others(of, c.cfg.Self), func(uuid string) bool { return !to(uuid) })
	question := encode(doneQuestion{Version: decided.Version, Document: encodeRing(decided)})
	askMembers(ctx, c, uuids, func(ctx context.Context, uuid string) (doneAnswer, error) {
		return ask[doneAnswer](ctx, c, uuid, doneEndpoint, question)
	})
}

// ballot asks all who vote for one step. It returns what they have promised and accepted, or why too few have.
func (c *Changer) ballot(ctx context.Context, all []string, need int, step ballotStep) (granted []paxos.Acceptor, why string) {
	question := encode(step)
	answers := askMembers(ctx, c, all, func(ctx context.Context, uuid string) (ballotAnswer, error) {
		if uuid == c.cfg.Self {
			return c.serveBallot(step), nil
		}
		return ask[ballotAnswer](ctx, c, uuid, ballotEndpoint, question)
	})
	for _, a := range answers {
		c.mu.Lock()
		if a.Acceptor.Promised.Compare(c.highest) > 0 {
			c.highest = a.Acceptor.Promised // the next ballot is above it
		}
		c.mu.Unlock()
		c.learn(a.Document)
		if a.Granted {
			granted = append(granted, a.Acceptor)
		} else {
			why = a.Why
		}
	}
	if len(granted) < need {
		return nil, fmt.Sprintf("only %d of %d voting members agreed, but %d are required; %s",
			len(granted), len(all), need, cmp.Or(why, "the other members did not respond"))
	}
	return granted, ""
}
