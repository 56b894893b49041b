package datadir

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name:  "cartwheel.json",
		Value: identity{Format: 1, Node: "node"},
		JSON:  `{"format": 1, "node": "node"}`,
	},
}
