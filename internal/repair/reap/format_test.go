package reap

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name:  "request for a page of expired values",
		Value: expiredRequest{Prefix: []byte("p"), Before: 1, Now: 2, From: storePosition{"h", 3, []byte("n")}},
		JSON:  `{"prefix": "cA==", "before": 1, "now": 2, "from": {"hint": "h", "partition": 3, "name": "bg=="}}`,
	},
	{
		Name:  "page of expired values",
		Value: expiredResponse{Busy: true, Cost: 1, Registers: [][]byte{[]byte("p")}, Next: &storePosition{"h", 3, []byte("n")}},
		JSON:  `{"busy": true, "cost": 1, "registers": ["cA=="], "next": {"hint": "h", "partition": 3, "name": "bg=="}}`,
	},
	{
		Name: "step request",
		Value: stepRequest{
			Step: "step", Epoch: 1, Partitions: []uint16{2}, Buckets: []uint16{3},
			Names: [][]byte{[]byte("names")}, ByKey: true,
		},
		JSON: `{
				"step": "step", "number": 1, "partitions": [2], "buckets": [3], "names": ["bmFtZXM="],
				"by_key": true
			}`,
	},
	{
		Name: "step response",
		Value: vote{
			Run: 1, Owners: ownersVersion{Ring: 2, NVals: 3}, Objection: "objection",
			HandedOff: 4, StoreEpoch: 5, Now: 6, Cutoff: 7, Hints: 8, Hinted: []int{9},
		},
		JSON: `{
				"run": 1, "owners": {"ring": 2, "n_vals": 3}, "objection": "objection",
				"passed": 4, "promised": 5, "now": 6, "cutoff": 7, "hints": 8,
				"hinted": [9]
			}`,
	},
	{
		Name: "status response",
		Value: Status{
			Counted: true, Tombstones: 1, Expiring: 2,
			Leads: Keys{
				Tombstones: 3, Expiring: 4,
				Oldest: time.Date(2026, 1, 6, 0, 0, 0, 0, time.UTC),
			},
			Reaped: 6, SetAside: 7, AfterSeconds: 8, Objection: "objection",
			Failure: "failure",
		},
		JSON: `{
				"counted": true, "tombstones": 1, "expiring": 2,
				"leads": {
					"tombstones": 3, "expiring": 4, "oldest": "2026-01-06T00:00:00Z"
				},
				"reaped": 6, "set_aside": 7, "reap_after_seconds": 8,
				"objection": "objection", "failure": "failure"
			}`,
	},
	{
		Name: "reaped.json",
		Value: epochState{
			Reaped: epochMap{1: 2}, Adopted: true, Corruptions: 3,
			CorruptPartitions: map[uint16]bool{4: true}, Rewound: 5, Unaccounted: 6, Buckets: epochMap{7: 8}, AnyBucket: 9,
		},
		JSON: `{
				"reaped": {"1": 2}, "buckets": {"7": 8}, "any_bucket": 9,
				"adopted": true, "damage": 3, "damaged": {"4": true},
				"rewound": 5, "unaccounted": 6
			}`,
	},
	{
		Name: "tombstones.json",
		Value: savedCounts{
			Run: 1,
			Partitions: map[uint16]partitionCounts{2: {
				Counted: true, Counts: recordCounts{Tombstones: 3, Expiring: 4, IDs: 2},
				Earliest: reapTimes{Deleted: 5, Due: 6, TTLDrop: 7}, Scanned: 8,
			}},
			Candidates: map[uint16][]byte{2: (&candidates{unlisted: reapTimes{1, 9, 3}, listed: map[string]reapTimes{"k": {4, 5, 6}}}).encode()},
		},
		JSON: `{
				"Run": 1,
				"Tallies": {"2": {
					"Counted": true, "Counts": {"Tombstones": 3, "Expiring": 4, "IDs": 2},
					"First": {"Deleted": 5, "Due": 6, "Lapse": 7}, "Scanned": 8
				}},
				"Candidates": {"2": "AAAAAAAAAAEAAAAAAAAACQAAAAAAAAADAAAAAAAAAAEBawAAAAAAAAAEAAAAAAAAAAUAAAAAAAAABg=="}
			}`,
	},
}
