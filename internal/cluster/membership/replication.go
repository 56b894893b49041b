package membership

import (
	"fmt"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// checkAllSupportReplication returns an error that names a member that could not read a ring with another N. A member
// without a report cannot be judged, but no change starts without its report.
func (p *pollResult) checkAllSupportReplication() error {
	for _, m := range p.doc.Members {
		if r := p.reports[m.UUID]; !m.Dead && r.Version != 0 && !r.Capabilities.Has(cluster.CapReplication) {
			return fmt.Errorf("member %s runs an older release that cannot change N; upgrade all members first", m.Name)
		}
	}
	return nil
}

// isNeededForN reports whether the change in progress relies on the joining member m to give every key N replicas. Only an
// operator may drop such a member. In particular, a new zone must not start to serve with fewer members than N.
func isNeededForN(doc ring.Document, m ring.Member) bool {
	final, existing := doc.FinalReplication(), 0
	for _, other := range doc.Members {
		if other.Status == ring.StatusMember && !other.Dead && (!final.PerZone || staysIn(other, m.Zone)) {
			existing++
		}
	}
	return existing < final.N && (final.PerZone || final != doc.CurrentReplication())
}
