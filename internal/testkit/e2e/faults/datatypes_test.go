package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedDataTypeBugs breaks three rules of package crdt, and expects the simulation
// to find each bug.
func TestSimulationFindsPlantedDataTypeBugs(t *testing.T) {
	const apply = "internal/model/crdt/apply.go"
	const stored = "	storeState(sibling, u.typ, encoded, len(s.entries) == 0)\n"
	findInSimulation(t, nil, []simulatedBug{
		// The sibling has the request id, and the write leaves request markers, as a plain put does. If
		// two nodes apply a request and one of them writes again, the marker of that request removes the
		// other node's sibling, together with the other operations in it.
		{"marks", `an acknowledged operation is lost`, []e2e.Edit{
			{File: apply, Old: "after := s.supersede(record, dormant, r.Time, r.Actors)\n", New: "s.supersede(record, dormant, r.Time, r.Actors)\n" +
				"	after := record.Put(vclock.Write{TakeLocal: true, RequestID: u.RequestID, Time: r.Time}, r.Actors)\n"},
		}},
		// A tombstone has no state, so a concurrent sibling brings back the operations that it removed.
		{"plaintomb", `a removed operation has come back|a late first attempt .* has changed \S+/deleted-counter`, []e2e.Edit{
			{File: apply, Old: stored, New: stored + "	if sibling.Deleted {\n		sibling.ContentType, sibling.Meta = \"\", nil\n	}\n"},
		}},
		// An update of an expired value declares all older entries removed, although another replica has renewed them.
		{"nodormant", `an acknowledged add to a renewed set is lost`, []e2e.Edit{
			{File: apply, Old: "findDormant(u.typ, before, u.Survey, r.Now).splitDeleted(u)", New: "dormantStates{}.splitDeleted(u)"},
		}},
	})
}
