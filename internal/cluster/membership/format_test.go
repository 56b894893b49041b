package membership

import (
	"encoding/json"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/plan"
	"cartwheel/internal/testkit/formattest"
	"cartwheel/paxos"
	"cartwheel/ring"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "discovery message",
		Value: hello{
			From: nodeInfo{
				Self: cluster.Node{
					UUID: "uuid", Name: "name", HTTP: "http", Peer: "peer", Zone: "zone",
					Weight: 1,
				},
				Incarnation: 2, Expect: 3,
			},
			Known: []nodeInfo{{
				Self: cluster.Node{
					UUID: "uuid", Name: "name", HTTP: "http", Peer: "peer", Zone: "zone",
					Weight: 4,
				},
				Incarnation: 5, Expect: 6, NPerZone: 7,
			}},
			Document: json.RawMessage(`{}`), Proposal: "proposal",
		},
		JSON: `{
				"From": {
					"Self": {
						"UUID": "uuid", "Name": "name", "HTTP": "http", "Peer": "peer",
						"Zone": "zone", "Weight": 1
					},
					"Life": 2, "Expect": 3
				},
				"Known": [{
					"Self": {
						"UUID": "uuid", "Name": "name", "HTTP": "http", "Peer": "peer",
						"Zone": "zone", "Weight": 4
					},
					"Life": 5, "Expect": 6, "NPerZone": 7
				}],
				"Document": {}, "Proposal": "proposal"
			}`,
	},
	{
		Name: "bootstrap proposal and forming.json",
		Value: proposal{
			Proposer: "lead",
			Document: ring.Document{
				Cluster: "cluster", Version: 1, Parent: "parent", Partitions: 2, N: 3,
				Tokens: 4,
				Members: []ring.Member{{
					UUID: "uuid", Name: "name", HTTP: "http", Peer: "peer", Zone: "zone",
					Weight: 5, Status: ring.StatusJoining, Tokens: "tokens",
					Next: ring.Place{Weight: 6, Zone: "zone"}, Dead: true,
				}},
				Removed: []string{"removed"}, Stage: ring.StageCopying, Realm: "realm",
				Label: "label", ConsistentTypes: []ring.ConsistentType{{Name: "name", N: 8, Open: true}},
				Replication: ring.Replication{N: 5}, NextReplication: ring.Replication{N: 2, PerZone: true},
			},
		},
		JSON: `{
				"Lead": "lead",
				"Document": {
					"cluster": "cluster", "version": 1, "parent": "parent", "partitions": 2,
					"n": 3, "tokens": 4,
					"members": [{
						"uuid": "uuid", "name": "name", "http": "http", "peer": "peer",
						"zone": "zone", "weight": 5, "status": "joining", "tokens": "tokens",
						"next": {"weight": 6, "zone": "zone"}, "dead": true
					}],
					"removed": ["removed"], "stage": "copying", "realm": "realm",
					"label": "label", "consistent_types": [{"name": "name", "n": 8, "open": true}],
					"replication": {"n": 5}, "next_replication": {"n": 2, "per_zone": true}
				}
			}`,
	},
	{
		Name:  "bootstrap response",
		Value: promiseResponse{Granted: true, Reason: "why"},
		JSON:  `{"Granted": true, "Why": "why"}`,
	},
	{
		Name: "join request",
		Value: joiner{
			Node: cluster.Node{
				UUID: "uuid", Name: "name", HTTP: "http", Peer: "peer", Zone: "zone",
				Weight: 1,
			},
			Replace: "replace", Staged: true, Waited: 2, AvailableBytes: new(int64(3)), Release: 4,
		},
		JSON: `{
				"Node": {
					"UUID": "uuid", "Name": "name", "HTTP": "http", "Peer": "peer",
					"Zone": "zone", "Weight": 1
				},
				"Replace": "replace", "Staged": true, "Waited": 2, "Room": 3, "Capabilities": 4
			}`,
	},
	{
		Name:  "join response",
		Value: joinResponse{Refusal: "refused", WaitReason: "waits", MemberUp: true},
		JSON:  `{"Refused": "refused", "Waits": "waits", "MemberUp": true}`,
	},
	{
		Name: "ballot request",
		Value: ballotRequest{
			Version: 1, Parent: "parent", Ballot: paxos.Ballot{Round: 2, By: 3},
			Value: []byte("value"), Split: true,
		},
		JSON: `{
				"Version": 1, "Parent": "parent", "Ballot": {"round": 2, "by": 3},
				"Value": "dmFsdWU=", "Alone": true
			}`,
	},
	{
		Name: "ballot response",
		Value: ballotResponse{
			Granted: true,
			Acceptor: paxos.Acceptor{
				Promised: paxos.Ballot{Round: 1, By: 2},
				Accepted: paxos.Ballot{Round: 3, By: 4}, Value: []byte("value"),
			},
			Reason: "why", Document: []byte("document"),
		},
		JSON: `{
				"Granted": true,
				"Acceptor": {
					"promised": {"round": 1, "by": 2}, "accepted": {"round": 3, "by": 4},
					"value": "dmFsdWU="
				},
				"Why": "why", "Document": "ZG9jdW1lbnQ="
			}`,
	},
	{
		Name:  "throttle.json",
		Value: versionedThrottle{Throttle: Throttle{Paused: true, Rate: 1, MinBytes: 2}, Version: 3, By: "by"},
		JSON:  `{"Paused": true, "Rate": 1, "MinBytes": 2, "Turn": 3, "By": "by"}`,
	},
	{
		Name: "ballot.json",
		Value: acceptorState{
			Parent: "parent",
			Acceptor: paxos.Acceptor{
				Promised: paxos.Ballot{Round: 1, By: 2},
				Accepted: paxos.Ballot{Round: 3, By: 4}, Value: []byte("value"),
			},
			Split: paxos.Acceptor{
				Promised: paxos.Ballot{Round: 5, By: 6},
				Accepted: paxos.Ballot{Round: 7, By: 8}, Value: []byte("value"),
			},
		},
		JSON: `{
				"Parent": "parent",
				"Acceptor": {
					"promised": {"round": 1, "by": 2}, "accepted": {"round": 3, "by": 4},
					"value": "dmFsdWU="
				},
				"Alone": {
					"promised": {"round": 5, "by": 6}, "accepted": {"round": 7, "by": 8},
					"value": "dmFsdWU="
				}
			}`,
	},
	{
		Name: "progress request",
		Value: progressRequest{
			Version: 1, Drained: true, Document: []byte("document"), FromLeader: true,
			WaitReason: "waits",
			Throttle:   versionedThrottle{Throttle: Throttle{Paused: true, Rate: 2, MinBytes: 4}, Version: 3, By: "by"},
			Removal:    removal{Part: "part", By: []string{"by"}},
		},
		JSON: `{
				"Version": 1, "Drained": true, "Document": "ZG9jdW1lbnQ=", "Looks": true,
				"Waits": "waits",
				"Pace": {"Paused": true, "Rate": 2, "MinBytes": 4, "Turn": 3, "By": "by"},
				"Removal": {"Part": "part", "By": ["by"]}
			}`,
	},
	{
		Name: "progress response",
		Value: progressResponse{
			Report: Report{
				Version: 1, Drained: true, Copied: true, Clean: true, NVals: 2, RemainingKeys: 3,
				WaitReason: "waits", Incidents: 4, JoinerHints: 5, Release: 16, ReservedNameInUse: true,
				Disk: &plan.Disk{Used: 6, Available: 7, Reserve: 8},
			},
			Joiners: []joiner{{
				Node: cluster.Node{
					UUID: "uuid", Name: "name", HTTP: "http", Peer: "peer", Zone: "zone",
					Weight: 9,
				},
				Replace: "replace", Staged: true, Waited: 10, AvailableBytes: new(int64(11)),
			}},
			Accepted: []byte("accepted"),
			Throttle: versionedThrottle{Throttle: Throttle{Paused: true, Rate: 12, MinBytes: 4}, Version: 13, By: "by"},
			Removal:  removal{Part: "part", By: []string{"by"}},
		},
		JSON: `{
				"Report": {
					"Version": 1, "Drained": true, "Copied": true, "Clean": true, "NVals": 2,
					"Lacks": 3, "Waits": "waits", "Incidents": 4, "JoinerHints": 5, "Capabilities": 16, "ReservedNameInUse": true,
					"Disk": {"Used": 6, "Room": 7, "Reserve": 8}
				},
				"Joiners": [{
					"Node": {
						"UUID": "uuid", "Name": "name", "HTTP": "http", "Peer": "peer",
						"Zone": "zone", "Weight": 9
					},
					"Replace": "replace", "Staged": true, "Waited": 10, "Room": 11
				}],
				"Accepted": "YWNjZXB0ZWQ=",
				"Pace": {"Paused": true, "Rate": 12, "MinBytes": 4, "Turn": 13, "By": "by"},
				"Removal": {"Part": "part", "By": ["by"]}
			}`,
	},
	{
		Name:  "replace request",
		Value: replaceOrder{Node: "node", Member: "member"},
		JSON:  `{"Node": "node", "Member": "member"}`,
	},
	{
		Name:  "removed.json",
		Value: removal{Part: "part", By: []string{"by"}},
		JSON:  `{"Part": "part", "By": ["by"]}`,
	},
	{
		Name:  "peer-keys.json",
		Value: keyPairs{"key": 1},
		JSON:  `{"key": 1}`,
	},
}
