package node

import "cartwheel/internal/server/admission"

// openAdmission creates the admission control for client requests, unless it is turned off.
func (n *Node) openAdmission() error {
	if n.cfg.NoAdmissionControl {
		return nil
	}

	cfg := n.cfg.Admission
	cfg.RoundTrip = n.longestRoundTrip
	cfg.Logger = n.log
	n.admission = admission.New(wire(n, cfg))
	n.listener.Admission.Store(n.admission)
	n.repair.throttle.SetOverloadCheck(n.admission.IsOverloaded)
	return nil
}
