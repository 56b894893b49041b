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
