package check

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name:  "fields of the workload quorums",
		Value: Op{Warning: "warning", Repeat: 1, Run: &Info{Quorums: &Quorums{N: 5, R: 2, W: 4}}},
		JSON: `{
				"type": "", "client": 0, "seq": 0, "start": 0, "end": 0, "warning": "warning", "repeat": 1,
				"run": {
					"seed": 0, "suffix": "", "began": "0001-01-01T00:00:00Z", "for_seconds": 0, "clients": 0, "rate": 0,
					"endpoints": null, "workloads": null, "buckets": null, "quorums": {"n": 5, "r": 2, "w": 4}
				}
			}`,
	},
	{
		Name: "history line",
		Value: Op{
			Type: "type", Workload: "workload", Client: 1, Seq: 2, Key: "key",
			Level: "level", Start: 3, End: 4, Outcome: "outcome", Status: 5,
			Receipt: "receipt", Endpoint: "endpoint", Error: "error", ID: "id",
			Digest: "digest", Context: "context",
			Saw: []ObservedValue{{Tag: "tag", ID: "id", Digest: "digest"}}, Count: 6,
			Attempts: 7, Values: []ObservedValue{{Tag: "tag", ID: "id", Digest: "digest"}},
			Elements: []string{"elements"}, Counts: map[string]int{"key": 8},
			RequestID: "request", Remove: "remove", Value: 15,
			Delete: true, IfVersion: 16, IfAbsent: true, Version: 17, HeldUntil: 18,
			Final: true, Round: 9, Fault: "fault", Nodes: []string{"nodes"},
			Feed: &FeedCounts{Events: 19, Requests: 20, Gone: 21},
			Run: &Info{
				Seed: 10, Suffix: "suffix",
				StartedAt: time.Date(2026, 1, 12, 0, 0, 0, 0, time.UTC), For: 12, Clients: 13,
				Rate: 14, Endpoints: []string{"endpoints"},
				Workloads: []string{"workloads"}, Buckets: []string{"buckets"}, Weak: true, Zone: "zone",
			},
		},
		JSON: `{
				"type": "type", "workload": "workload", "client": 1, "seq": 2,
				"key": "key", "level": "level", "start": 3, "end": 4, "outcome": "outcome",
				"status": 5, "receipt": "receipt", "endpoint": "endpoint",
				"error": "error", "id": "id", "digest": "digest", "context": "context",
				"saw": [{"tag": "tag", "id": "id", "digest": "digest"}], "count": 6,
				"attempts": 7, "values": [{"tag": "tag", "id": "id", "digest": "digest"}],
				"elements": ["elements"], "counts": {"key": 8}, "final": true, "round": 9,
				"request_id": "request", "remove": "remove", "value": 15,
				"delete": true, "if_version": "16", "if_absent": true, "version": "17", "held_until": 18,
				"fault": "fault", "nodes": ["nodes"],
				"feed": {"events": 19, "requests": 20, "gone": 21},
				"run": {
					"seed": 10, "suffix": "suffix", "began": "2026-01-12T00:00:00Z",
					"for_seconds": 12, "clients": 13, "rate": 14, "endpoints": ["endpoints"],
					"workloads": ["workloads"], "buckets": ["buckets"], "weak": true, "zone": "zone"
				}
			}`,
	},
}
