package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedDataTypeBugs breaks two rules of package crdt, and expects the simulation
// to find each bug.
func TestSimulationFindsPlantedDataTypeBugs(t *testing.T) {
	const apply = "internal/data/crdt/apply.go"
	findInSimulation(t, nil, []simulatedBug{
		// The sibling has the request id, and the write leaves request markers, as a plain put does. If
		// two nodes apply a request and one of them writes again, the marker of that request removes the
		// other node's sibling, together with the other operations in it.
		{"marks", `an acknowledged operation is lost`, []e2e.Edit{
			{File: apply, Old: "vclock.Write{TakeLocal: true, Unmarked: true, Time: r.Time}",
				New: "vclock.Write{TakeLocal: true, RequestID: u.RequestID, Time: r.Time}"},
		}},
		// A tombstone has no state, so a concurrent sibling brings back the operations that it removed.
		{"plaintomb", `a removed operation has come back`, []e2e.Edit{
			{File: apply, Old: "	case sibling.Deleted:\n", New: "	case sibling.Deleted:\n		sibling.ContentType, sibling.Meta = \"\", nil\n"},
		}},
	})
}
