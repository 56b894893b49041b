package datadir

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "store info",
		Value: StoreInfo{
			Run: 1, Durability: "fsync", Successor: 2, Ring: []byte(`{"version":3}`),
			Files: map[string]uint32{"props.json": 4}, Lost: []string{"props.log"},
		},
		JSON: `{
				"run": 1, "durability": "fsync", "successor": 2, "ring": {"version": 3},
				"files": {"props.json": 4}, "lost": ["props.log"]
			}`,
	},
	{
		Name:  "cartwheel.json",
		Value: identity{Format: 1, Node: "node"},
		JSON:  `{"format": 1, "node": "node"}`,
	},
}
