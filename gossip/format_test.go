package gossip

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "node metadata",
		Value: metadata{
			Name: "n", HTTP: "h", Peer: "p", Zone: "z", RingVersion: 1, StorageDown: true, Incarnation: 2,
			Settings: "s", Release: 8, Digests: map[string]string{"key": "g"},
		},
		JSON: `{
				"n": "n", "h": "h", "p": "p", "z": "z", "r": 1, "d": true, "l": 2,
				"s": "s", "g": {"key": "g"}, "c": 8
			}`,
	},
	{
		Name:  "document push",
		Value: pushRequest{Document: "document", Delta: []byte("delta")},
		JSON:  `{"Document": "document", "Delta": "ZGVsdGE="}`,
	},
}
