package cleanup

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name:  "ownership",
		Value: ownership{RingHash: "ab", NValsHash: "cd", Recovering: []uint16{1}},
		JSON:  `{"ring": "ab", "n_vals": "cd", "unsure": [1]}`,
	},
}
