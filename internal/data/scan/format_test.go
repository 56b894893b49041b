package scan

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{Name: "state request for runs", Value: stateRequest{NVals: []int{3}, AcceptsRuns: true}, JSON: `{"levels": [3], "runs": true}`},
	{
		Name:  "state response",
		Value: stateResponse{HintOwners: []string{"uuid"}, HashRuns: map[int][]byte{3: {0, 0, 0, 0, 0, 0, 0, 1, 2}}, NValsHash: 2},
		JSON:  `{"hints": ["uuid"], "n_vals": 2, "runs": {"3": "AAAAAAAAAAEC"}}`,
	},
}
