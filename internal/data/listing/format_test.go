package listing

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{Name: "state request", Value: stateRequest{NVals: []int{3}}, JSON: `{"levels": [3]}`},
	{Name: "state request for runs", Value: stateRequest{NVals: []int{3}, AcceptsRuns: true}, JSON: `{"levels": [3], "runs": true}`},
	{
		Name:  "state response with runs",
		Value: stateResponse{HashRuns: map[int][]byte{3: {0, 0, 0, 0, 0, 0, 0, 1, 2}}},
		JSON:  `{"runs": {"3": "AAAAAAAAAAEC"}}`,
	},
	{
		Name:  "state response",
		Value: stateResponse{HintOwners: []string{"uuid"}, RootHashes: map[int][]byte{3: {0, 0, 0, 0, 0, 0, 0, 1}}, NValsHash: new(uint64(2))},
		JSON:  `{"hints": ["uuid"], "sums": {"3": "AAAAAAAAAAE="}, "n_vals": 2}`,
	},
}
