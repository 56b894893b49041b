package status

import (
	"testing"

	"cartwheel/internal/monitor/timeseries"
	"cartwheel/internal/testkit/formattest"
	"cartwheel/ring"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write. Package health pins the health
// report.
var jsonFormats = []formattest.Case{
	{Name: "status request", Value: statusRequest{Since: 1}, JSON: `{"since": 1}`},
	{
		Name: "status response",
		Value: statusResponse{
			Info: NodeInfo{
				Version: "v", Started: new(1.5), Memory: new(2.0), DiskUsed: new(3.0), DiskFree: new(4.0),
				DiskReserve: new(5.0), DiskRecoveryReserve: new(6.0),
				ReadOnlyReason: "full", Unresponsive: []string{"n2"}, Incarnations: []string{"2a"},
				Repair: Repair{
					HintsPending: 7,
					Hints:        []HintBacklog{{OwnerName: "n3", Owner: "u3", Count: 8, Bytes: 9, Error: "busy"}},
					Dirty:        []DirtyReplicas{{OwnerName: "n4", Owner: "u4", Partitions: []uint16{10}}},
					Unsure:       []uint16{11}, Rebuilding: 12, Strays: MisplacedRecords{Records: 13, Waiting: "down"},
					Exchanges: 14, Rate: 15, Yielding: true,
					Verified: []VerifiedReplicas{{PeerName: "n5", Peer: "u5", Partitions: 16, Never: 17, OldestSeconds: 18.5}},
				},
				Keys: new(int64(19)), DataBytes: new(int64(20)), Tombstones: new(int64(21)),
			},
			Change: &Progress{
				Waits: "n2", Left: 22, CopySeconds: 36,
				Waiting: []ring.Member{{
					UUID: "u6", Name: "n6", HTTP: "h:1", Peer: "h:2", Zone: "z", Weight: 23, Status: ring.StatusJoining,
					Tokens: "u1", Next: ring.Place{Weight: 35, Zone: "y"}, Dead: true,
				}},
				Room: map[string]int64{"u6": 24}, Staged: []string{"u7"}, NameTaken: []string{"u8"}, CanReplace: true,
			},
			Rows: []timeseries.Row{{
				End: 25, Duration: 26, Reads: 27, Writes: 28, Failed: 29, Missed: 30, Repaired: 31, Hints: 32, Latency: []int64{33},
			}},
			Events: []timeseries.Event{{Time: 34, Node: "n2", Kind: "away", Text: "went down"}},
		},
		JSON: `{
			"about": {
				"version": "v", "started": 1.5, "memory": 2, "disk_used": 3, "disk_free": 4,
				"disk_floor": 5, "disk_recovery_reserve": 6, "fenced": "full", "silent": ["n2"],
				"repair": {
					"hints_pending": 7,
					"hints": [{"owner": "n3", "uuid": "u3", "count": 8, "bytes": 9, "error": "busy"}],
					"dirty": [{"owner": "n4", "uuid": "u4", "partitions": [10]}],
					"unsure": [11], "rebuilding": 12, "strays": {"records": 13, "waiting": "down"},
					"exchanges": 14, "rate_per_second": 15, "yielding": true,
					"verified": [{"peer": "n5", "uuid": "u5", "partitions": 16, "never": 17, "oldest_seconds": 18.5}]
				},
				"runs": ["2a"], "keys": 19, "data_bytes": 20, "tombstones": 21
			},
			"change": {
				"waits": "n2", "left": 22, "copy_seconds": 36,
				"waiting": [{
					"uuid": "u6", "name": "n6", "http": "h:1", "peer": "h:2", "zone": "z", "weight": 23, "status": "joining",
					"tokens": "u1", "next": {"weight": 35, "zone": "y"}, "dead": true
				}],
				"room": {"u6": 24}, "staged": ["u7"], "name_taken": ["u8"], "can_replace": true
			},
			"rows": [{
				"end": 25, "took": 26, "reads": 27, "writes": 28, "failed": 29, "missed": 30, "repaired": 31, "hints": 32, "latency": [33]
			}],
			"events": [{"time": 34, "node": "n2", "kind": "away", "text": "went down"}]
		}`,
	},
	{
		Name:  "status response without a ring",
		Value: statusResponse{Info: NodeInfo{Unresponsive: []string{}, Repair: Repair{}.ForDisplay(nil)}},
		JSON: `{"about": {
			"version": "", "started": null, "memory": null, "disk_used": null, "disk_free": null,
			"disk_floor": null, "disk_recovery_reserve": null, "fenced": "", "silent": [],
			"repair": {
				"hints_pending": 0, "hints": [], "dirty": [], "unsure": [], "rebuilding": 0, "strays": {"records": 0},
				"exchanges": 0, "rate_per_second": 0, "yielding": false, "verified": []
			},
			"runs": null, "keys": null, "data_bytes": null, "tombstones": null
		}}`,
	},
}
