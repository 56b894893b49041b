package backup

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "restore report",
		Value: Report{
			Foreign: true, Diverged: true, MissesDeletes: true, Counts: map[Outcome]int64{Deleted: 1},
			Keys:       map[Outcome][]string{Deleted: {"keys"}},
			Properties: []string{"properties"},
		},
		JSON: `{
				"other_cluster": true, "other_history": true, "misses_deletes": true, "counts": {"deleted": 1},
				"keys": {"deleted": ["keys"]}, "properties": ["properties"]
			}`,
	},
	{
		Name:  "restore report of a node that accepts several blocks",
		Value: Report{Counts: map[Outcome]int64{}, MaxPageBytes: 1, Cluster: "cluster"},
		JSON:  `{"other_cluster": false, "counts": {}, "max_page_bytes": 1, "cluster": "cluster"}`,
	},
	{
		Name:  "restore report on a header",
		Value: Report{Counts: map[Outcome]int64{Expired: 1}, OmitsProperties: true, HasReaped: true},
		JSON:  `{"other_cluster": false, "counts": {"expired": 1}, "omits_properties": true, "has_reaped": true}`,
	},
}
