package membership

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// GoOnWithout gives up members that are lost, where no majority is left that could decide so: see the package document. It
// returns nil when all others have agreed, and does nothing where there is a majority.
func (c *Changer) GoOnWithout(ctx context.Context, lost []string) error {
	label := uuid.NewString()
	return c.decide(ctx, true, func(p *polled) (next *ring.Document, waits string, err error) {
		if minority(p.doc, p.reports) == "" {
			return nil, "", nil
		}
		for _, m := range p.doc.Members {
			if _, answers := p.reports[m.UUID]; answers && slices.Contains(lost, m.UUID) {
				return nil, "", fmt.Errorf("member %s is still responding, so it cannot be force-removed as a lost member", m.Name)
			}
		}
		if next, waits, err = giveUp(p.doc, lost, p.reports); next != nil {
			next.Label = label
		}
		return next, waits, err
	})
}

// goesAlone reports whether some members of doc go on alone with next.
func goesAlone(doc, next ring.Document) bool { return next.Part() != doc.Part() }

// electorate returns who decides whether next follows doc, and how many of them have to agree.
func electorate(doc, next ring.Document) (uuids []string, need int) {
	if goesAlone(doc, next) {
		uuids = living(next)
		return uuids, len(uuids)
	}
	uuids = voters(doc)
	return uuids, paxos.Majority(len(uuids))
}

// sameSurvivors reports whether the same members go on alone with an accepted ring and with next. Only then the two belong to
// one decision. The ring of other survivors may give up a member that is back, and the operator has not named that one.
func sameSurvivors(accepted []byte, next ring.Document) bool {
	earlier, err := ring.DecodeDocument(accepted)
	return err == nil && slices.Equal(others(earlier, ""), others(next, ""))
}

// foreign reports whether doc belongs to a part of the cluster that is not this node's, which has the ring own. Who goes on
// alone takes the first ring of the new part; those who are lost do not, as they may be many and live.
func foreign(own, doc ring.Document, self string) bool {
	return goesAlone(own, doc) && (doc.Parent != own.Hash() || Removed(&doc, self))
}
