package recovery

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name:  "unsure.json",
		Value: savedState{All: true, Partitions: []uint16{1}},
		JSON:  `{"all": true, "partitions": [1]}`,
	},
}
