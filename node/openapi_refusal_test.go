package node_test

import "cartwheel/internal/server/admission"

// checkOverload takes all slots for reads, so that a read without any time to wait is refused.
func (d *apiDriver) checkOverload() {
	for {
		ticket := new(admission.Ticket)
		if d.node.Admission.TryStart(admission.Request{Kind: admission.Read}, ticket) != nil {
			break
		}
		defer ticket.Finish(admission.Outcome{})
	}

	d.send(503, "GET", "/buckets/b/keys/k?timeout=0", "")
}
