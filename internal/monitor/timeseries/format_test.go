package timeseries

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "sample",
		Value: Row{
			End: 1, Duration: 2, Reads: 3, Writes: 4, Failed: 5, Missed: 6, Repaired: 7,
			Hints: 8, Latency: Histogram{9},
		},
		JSON: `{
				"end": 1, "took": 2, "reads": 3, "writes": 4, "failed": 5, "missed": 6,
				"repaired": 7, "hints": 8, "latency": [9]
			}`,
	},
	{
		Name:  "event",
		Value: Event{Time: 1, Node: "node", Kind: "kind", Text: "text"},
		JSON:  `{"time": 1, "node": "node", "kind": "kind", "text": "text"}`,
	},
}
