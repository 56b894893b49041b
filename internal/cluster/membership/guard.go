package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"cartwheel/ring"
)

// ErrDataAtRisk means that a change would drop members that may have the only copies of acknowledged
// writes, and that the operator has not forced it.
var ErrDataAtRisk = errors.New("this could lose data")

// RemovalRisk says what may be lost if these members of doc are force-removed. It returns "" if
// nothing is at risk.
type RemovalRisk func(doc ring.Document, uuids []string) (string, error)

// dropped returns the members that next removes although they may have data. A member that has left
// has handed everything over, and the previous owners have everything that a joining member has.
func dropped(doc, next ring.Document) (members []ring.Member) {
	for _, m := range doc.Members {
		handedOver := m.Status == ring.StatusLeft && !member(&next, m.UUID)
		if !m.Dead && Removed(&next, m.UUID) && !handedOver && m.Status != ring.StatusJoining {
			members = append(members, m)
		}
	}
	return members
}

// guard decides whether next may be proposed without --force. It looks only at the two documents, so
// it covers every way of dropping a member. It returns what the decision has to wait for, or an error
// that wraps [ErrDataAtRisk].
func (p *polled) guard(next ring.Document) (waits string, err error) {
	var names, uuids []string
	for _, m := range dropped(p.doc, next) {
		names, uuids = append(names, m.Name), append(uuids, m.UUID)
	}
	if len(uuids) == 0 {
		return "", nil
	}
	if !p.agreeOnRisk(uuids) {
		return "the members have not finished synchronising their bucket properties and data-loss reports", nil
	}
	risk, err := p.risk(p.doc, uuids)
	if err != nil || risk == "" {
		return "", err
	}
	slices.Sort(names)
	return "", fmt.Errorf(`%w: %s. Bring back %s, or accept the loss with "cartwheel cluster remove %s --force"`,
		ErrDataAtRisk, risk, strings.Join(names, ", "), strings.Join(names, " "))
}

// agreeOnRisk reports whether all remaining members know the same n_vals and open incidents. Otherwise
// this node could overlook a bucket with few replicas, or an owner that has just lost its data.
func (p *polled) agreeOnRisk(except []string) bool {
	nVals, incidents := map[uint64]bool{}, map[uint64]bool{}
	for uuid, r := range p.reports {
		if slices.Contains(except, uuid) {
			continue
		}
		if nVals[r.NVals] = true; r.Incidents != 0 {
			incidents[r.Incidents] = true
		}
	}
	return len(nVals) <= 1 && len(incidents) <= 1
}
