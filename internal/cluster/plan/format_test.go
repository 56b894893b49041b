package plan

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "plan",
		Value: Forecast{
			Members: []Member{{
				Name: "name", UUID: "uuid", Zone: "zone", Weight: 1, Before: 2, After: 3,
				Fair: 4, In: 5, Out: 6, BytesIn: 7, BytesOut: 8, Peak: 9,
			}},
			Copies: 10, Least: 11, Bytes: 12, Seconds: 13, Zones: []int{14},
			Risks: []string{"risks"}, Refused: []string{"refused"},
		},
		JSON: `{
				"members": [{
					"name": "name", "uuid": "uuid", "zone": "zone", "weight": 1, "before": 2,
					"after": 3, "fair": 4, "in": 5, "out": 6, "bytes_in": 7, "bytes_out": 8,
					"peak_bytes": 9
				}],
				"copies": 10, "least": 11, "bytes": 12, "seconds": 13, "zones": [14],
				"risks": ["risks"], "refused": ["refused"]
			}`,
	},
}
