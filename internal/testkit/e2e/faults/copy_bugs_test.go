package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedCopyBugs breaks the rules that keep an ingested table and concurrent
// writes apart, and expects the simulation's copy phase to find a store that loses a record.
// The search needs the Badger patches, which make test-long applies.
func TestSimulationFindsPlantedCopyBugs(t *testing.T) {
	const takenForMissing = `has taken a committed record for missing`
	findWithTests(t, "^TestCopies$", []string{"CARTWHEEL_SIM_COPIES=200"}, []simulatedBug{
		{"a copied record hides a write", `has hidden a committed write`, []e2e.Edit{
			{File: "storage/internal/engine/ingest.go", Old: "min(db.FlushedVersion(), in.snapshot)", New: "in.snapshot + 2"},
		}},
		{"a batch remembers a copied key as missing", takenForMissing, []e2e.Edit{
			{File: "storage/committer.go", Old: "c.open.isIngestion() || c.writing.isIngestion()", New: "false"},
		}},
		{"a write hides a copied record", takenForMissing, []e2e.Edit{
			{File: "storage/ingest_batch.go", Old: "range hidden {", New: "range hidden[:0] {"},
		}},
	})
}
