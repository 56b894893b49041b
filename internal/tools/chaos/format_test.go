package chaos

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "link table",
		Value: linkUpdate{
			Seq: 1,
			Links: Links{
				Cut:    []string{"cut"},
				Delays: map[string]Delay{"key": {Mean: 2, Jitter: 3}},
			},
		},
		JSON: `{
				"seq": 1, "cut": ["cut"], "delays": {"key": {"mean": 2, "jitter": 3}}
			}`,
	},
	{
		Name:  "acknowledgement",
		Value: linkAck{Seq: 1, Error: "error"},
		JSON:  `{"seq": 1, "error": "error"}`,
	},
}
