package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"cartwheel/ring"
)

// ErrDataAtRisk means that a change would drop members that may have the only replicas of
// acknowledged writes, and that the operator has not forced the change.
var ErrDataAtRisk = errors.New("this could lose data")

// RemovalRisk describes the data that may be lost if the given members of doc are force-removed. It
// returns "" if no data is at risk.
type RemovalRisk func(doc ring.Document, uuids []string) (string, error)

// droppedMembers returns the members that next removes although they may have data. It excludes
// members that have left, because they have handed over their data, and joining members, because
// the previous owners still have the same data.
func droppedMembers(doc, next ring.Document) (members []ring.Member) {
	for _, m := range doc.Members {
		handedOver := m.Status == ring.StatusLeft && !isMember(&next, m.UUID)
		if !m.Dead && IsRemoved(&next, m.UUID) && !handedOver && m.Status != ring.StatusJoining {
			members = append(members, m)
		}
	}
	return members
}

// checkDataLoss decides whether next may be proposed without --force. It compares only the two
// rings, so it covers every way of dropping a member. It returns a wait reason if the risk cannot
// be assessed yet, and an error that wraps [ErrDataAtRisk] if data could be lost.
func (p *pollResult) checkDataLoss(next ring.Document) (waitReason string, err error) {
	var names, uuids []string
	for _, m := range droppedMembers(p.doc, next) {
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

// agreeOnRisk reports whether all members that have responded, apart from the UUIDs in except, know
// the same n_vals and open data-loss incidents. Otherwise this node could overlook a bucket with
// few replicas, or an owner that has just lost its data.
func (p *pollResult) agreeOnRisk(except []string) bool {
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
