package membership

import (
	"encoding/json"
	"testing"

	"cartwheel/ring"
)

// Other versions must be able to read these messages and the saved promise.
func TestMessagesAreAsReleased(t *testing.T) {
	const self = `{"UUID":"uuid-01","Name":"n1","HTTP":"10.0.0.1:8080","Peer":"10.0.0.1:7000","Zone":"","Weight":1}`
	from := nodeInfo{Self: nodeIdentity(1), Incarnation: 7, Expect: 3}
	p := proposal{Proposer: "uuid-01", Document: ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 8}}
	for _, c := range []struct {
		message any
		want    string
	}{
		{hello{From: from}, `{"From":{"Self":` + self + `,"Life":7,"Expect":3},"Known":null}`},
		{
			hello{From: from, Known: []nodeInfo{from}, Document: json.RawMessage(`{"format":1}`), Proposal: "hash"},
			`{"From":{"Self":` + self + `,"Life":7,"Expect":3},"Known":[{"Self":` + self + `,"Life":7,"Expect":3}],"Document":{"format":1},"Proposal":"hash"}`,
		},
		{p, `{"Lead":"uuid-01","Document":{"cluster":"c","version":1,"partitions":16,"n":3,"tokens":8,"members":null}}`},
		{promiseResponse{Granted: true}, `{"Granted":true}`},
		{promiseResponse{Reason: "no"}, `{"Granted":false,"Why":"no"}`},
	} {
		if got := string(mustMarshal(c.message)); got != c.want {
			t.Errorf("%T is now\n%s, want\n%s", c.message, got, c.want)
		}
	}
}
