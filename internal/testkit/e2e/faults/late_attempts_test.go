package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

func TestSimulationFindsRetriesThatReplaceLaterWrites(t *testing.T) {
	const violation = "a retry has replaced a later write"
	findInSimulation(t, nil, []simulatedBug{
		// The put takes the context of its read without asking for earlier attempts, and the store applies it again.
		{"reapplied", violation, []e2e.Edit{
			{File: "internal/data/keyops/put.go", Old: "\top.identifyTimedRetry()\n",
				New: "\tif op.Replace {\n\t\top.RequestID, op.IdempotencyKey = vclock.RequestID{}, \"\"\n\t}\n"},
		}},
		// A minority of the owners is trusted to know all earlier attempts.
		{"minority", violation, []e2e.Edit{
			{File: "quorum/read_plan.go", Old: "r.Primaries > r.N/2", New: "true"},
		}},
	})
}

func TestSimulationFindsAbandonedAttemptsThatUndoLaterWrites(t *testing.T) {
	const violation = "an abandoned attempt has undone a later write"
	findInSimulation(t, nil, []simulatedBug{
		// The store does not ask whether the sender still waits.
		{"unchecked", violation, []e2e.Edit{
			{File: "storage/apply.go", Old: "if sender.HasLeft(o.sender) {", New: "if false {"},
		}},
		// The lease of a forwarded write never expires.
		{"endless-lease", violation, []e2e.Edit{
			{File: "internal/data/replica/lease.go", Old: "return l != nil && l.leases.now()", New: "return false && l.leases.now()"},
		}},
	})
}
