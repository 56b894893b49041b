package transport

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "TLS introduction",
		Value: authMessage{
			Node: "node", Addr: "addr",
			Clock:   time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC),
			Refusal: &Refusal{Reason: "reason", Text: "text"},
		},
		JSON: `{
				"node": "node", "addr": "addr", "clock": "2026-01-02T00:00:00Z",
				"refusal": {"reason": "reason", "text": "text"}
			}`,
	},
}
