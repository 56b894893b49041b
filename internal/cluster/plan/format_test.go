package plan

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
	"cartwheel/ring"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "plan",
		Value: Plan{
			Members: []Member{{
				Name: "name", UUID: "uuid", Zone: "zone", Weight: 1, Before: 2, After: 3,
				FairShare: 4, In: 5, Out: 6, BytesIn: 7, BytesOut: 8, Peak: 9,
			}},
			Transfers: 10, MinTransfers: 11, Bytes: 12, Seconds: 13, Zones: []int{14},
			Risks: []string{"risks"}, Blockers: []string{"refused"}, Replication: ring.Replication{N: 15, PerZone: true},
		},
		JSON: `{
				"members": [{
					"name": "name", "uuid": "uuid", "zone": "zone", "weight": 1, "before": 2,
					"after": 3, "fair": 4, "in": 5, "out": 6, "bytes_in": 7, "bytes_out": 8,
					"peak_bytes": 9
				}],
				"copies": 10, "least": 11, "bytes": 12, "seconds": 13, "zones": [14],
				"risks": ["risks"], "refused": ["refused"], "replication": {"n": 15, "per_zone": true}
			}`,
	},
}
