package dataloss

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "data-loss.json",
		Value: document{
			Incidents: map[string]Incident{"key": {
				ID: "id",
				Copies: Copies{
					Member: "member", Name: "name",
					Scope: Scope{All: true, Hints: true, Partitions: []uint16{1}, NVal: 2},
				},
				Cause: Corruption, Time: time.Date(2026, 1, 4, 0, 0, 0, 0, time.UTC),
				NewFiles: true, Pending: true, Risk: Risk{Severity: 4, Text: "text"},
				Repaired: true, Acknowledged: 5, Keys: [][]byte{{0xff}}, MoreKeys: true,
			}},
			Starts: map[string][]processStart{"key": {{Count: 6, Run: 7}}},
		},
		JSON: `{
				"incidents": {"key": {
					"id": "id", "member": "member", "name": "name",
					"scope": {"all": true, "hints": true, "partitions": [1], "n_val": 2},
					"cause": "corruption", "time": "2026-01-04T00:00:00Z", "new_files": true,
					"pending": true, "risk": {"severity": 4, "text": "text"}, "repaired": true,
					"acknowledged": 5, "keys": ["/w=="], "more_keys": true
				}},
				"starts": {"key": [{"count": 6, "run": 7}]}
			}`,
	},
}
