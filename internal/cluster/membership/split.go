package membership

import (
	"context"
	"fmt"
	"slices"
	"uuid"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// ForceRemoveWithoutMajority force-removes the permanently lost members with the given UUIDs when
// too few voters are left for a normal decision. The survivors continue as a separate cluster,
// which the package documentation calls a split. The method returns nil when all survivors have
// agreed, and fails if a lost member still responds. It does nothing if a majority of the voters is
// reachable.
func (c *Reconfigurer) ForceRemoveWithoutMajority(ctx context.Context, lost []string) error {
	label := uuid.New().String()
	return c.decideRing(ctx, true, func(p *pollResult) (next *ring.Document, waitReason string, err error) {
		if checkMajority(p.doc, p.reports) == "" {
			return nil, "", nil
		}
		for _, m := range p.doc.Members {
			if _, responds := p.reports[m.UUID]; responds && slices.Contains(lost, m.UUID) {
				return nil, "", fmt.Errorf("member %s is still responding, so it cannot be force-removed as a lost member", m.Name)
			}
		}
		if next, waitReason, err = planForceRemoval(p.doc, lost, p.reports); next != nil {
			next.Label = label
		}
		return next, waitReason, err
	})
}

// isSplit reports whether the rings doc and next belong to different parts of a split cluster (see
// [ring.Document.Part]). A cluster splits when survivors continue on their own after losing the
// majority.
func isSplit(doc, next ring.Document) bool { return next.Part() != doc.Part() }

// requiredVoters returns the UUIDs of the members that vote on whether next follows doc, and the
// number of votes that are needed. A normal change needs a majority of the voters, and a split
// needs all surviving owners.
func requiredVoters(doc, next ring.Document) (uuids []string, need int) {
	if isSplit(doc, next) {
		uuids = activeOwners(next)
		return uuids, len(uuids)
	}
	uuids = listVoters(doc)
	return uuids, paxos.Majority(len(uuids))
}

// sameSurvivors reports whether an accepted, encoded ring has the same surviving members as next.
// Only then do the two splits belong to the same Paxos decision. A split with other survivors could
// force-remove a member that is up again and that the operator has not named.
func sameSurvivors(accepted []byte, next ring.Document) bool {
	earlier, err := ring.DecodeDocument(accepted)
	return err == nil && slices.Equal(otherMembers(earlier, ""), otherMembers(next, ""))
}

// isOtherPart reports whether doc belongs to another part of a split cluster, so that the node
// self, which has the ring own, must ignore it. A survivor accepts the split that directly follows
// its ring. The force-removed members do not, because they may still be running as a majority.
func isOtherPart(own, doc ring.Document, self string) bool {
	return isSplit(own, doc) && (doc.Parent != own.Hash() || IsRemoved(&doc, self))
}
