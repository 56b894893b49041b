package paxos

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "acceptor",
		Value: Acceptor{
			Promised: Ballot{Round: 1, By: 2}, Accepted: Ballot{Round: 3, By: 4},
			Value: []byte("value"),
		},
		JSON: `{
				"promised": {"round": 1, "by": 2}, "accepted": {"round": 3, "by": 4},
				"value": "dmFsdWU="
			}`,
	},
}
