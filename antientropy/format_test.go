package antientropy

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "scrub report",
		Value: ScrubReport{
			Name: "n1", Error: "error", Partitions: 1, Round: Round{Done: 2}, Last: Round{Done: 3},
			Repairing: 4, Unrepaired: 5, DataLoss: 6,
		},
		JSON: `{
				"name": "n1", "error": "error", "partitions": 1,
				"round": {
					"began": "0001-01-01T00:00:00Z", "forced": false, "done": 2, "records": 0,
					"damaged_records": 0, "damaged_tables": 0, "tables_left": 0
				},
				"last": {
					"began": "0001-01-01T00:00:00Z", "forced": false, "done": 3, "records": 0,
					"damaged_records": 0, "damaged_tables": 0, "tables_left": 0
				},
				"repairing": 4, "unrepaired": 5, "data_loss": 6
			}`,
	},
	{
		Name: "scrub state",
		Value: ScrubState{
			Round: Round{
				Began: time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC),
				Ended: time.Date(2026, 1, 3, 0, 0, 0, 0, time.UTC), Forced: true, Done: 3,
				Records: 4, DamagedRecords: 5, DamagedTables: 6, TablesLeft: 7,
			},
			Last: Round{
				Began: time.Date(2026, 1, 9, 0, 0, 0, 0, time.UTC),
				Ended: time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC), Forced: true,
				Done: 10, Records: 11, DamagedRecords: 12, DamagedTables: 13,
				TablesLeft: 14,
			},
		},
		JSON: `{
				"round": {
					"began": "2026-01-02T00:00:00Z", "ended": "2026-01-03T00:00:00Z",
					"forced": true, "done": 3, "records": 4, "damaged_records": 5,
					"damaged_tables": 6, "tables_left": 7
				},
				"last": {
					"began": "2026-01-09T00:00:00Z", "ended": "2026-01-10T00:00:00Z",
					"forced": true, "done": 10, "records": 11, "damaged_records": 12,
					"damaged_tables": 13, "tables_left": 14
				}
			}`,
	},
}
