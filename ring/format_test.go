package ring

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "ring document",
		Value: encodedDocument{
			Format: 1,
			Document: Document{
				Cluster: "cluster", Version: 2, Parent: "parent", Partitions: 3, N: 4,
				Tokens: 5,
				Members: []Member{{
					UUID: "uuid", Name: "name", HTTP: "http", Peer: "peer", Zone: "zone",
					Weight: 6, Status: StatusJoining, Tokens: "tokens",
					Next: Place{Weight: 7, Zone: "zone"}, Dead: true,
				}},
				Removed: []string{"removed"}, Stage: StageCopying, Realm: "realm",
				Label: "label", ConsistentTypes: []ConsistentType{{Name: "name", N: 8, Open: true}},
				Replication: Replication{N: 5}, NextReplication: Replication{N: 2, PerZone: true},
			},
		},
		JSON: `{
				"format": 1, "cluster": "cluster", "version": 2, "parent": "parent",
				"partitions": 3, "n": 4, "tokens": 5,
				"members": [{
					"uuid": "uuid", "name": "name", "http": "http", "peer": "peer",
					"zone": "zone", "weight": 6, "status": "joining", "tokens": "tokens",
					"next": {"weight": 7, "zone": "zone"}, "dead": true
				}],
				"removed": ["removed"], "stage": "copying", "realm": "realm",
				"label": "label", "consistent_types": [{"name": "name", "n": 8, "open": true}],
				"replication": {"n": 5}, "next_replication": {"n": 2, "per_zone": true}
			}`,
	},
}
