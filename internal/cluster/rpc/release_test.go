package rpc

import (
	"strings"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
)

// An older member may still use the endpoints that it needs while it restarts with a newer release.
func TestOlderMemberIsRefusedInBothDirections(t *testing.T) {
	refusals := map[Access]bool{Members: true, MembersAnyRing: true, MembersOnceJoined: true, SameCluster: false, Anyone: false}
	for access, isRefused := range refusals {
		s := newTestServer(t, currentStore{})
		s.cfg.View().TooOld = map[string]string{"member": "n1"}
		s.addRoute(&route{kind: testKind, access: access, data: NoObjects, async: replyOK})
		request := transport.Request{Kind: transport.Kind(testKind), Node: "member", Ring: 5}

		var response transport.Response
		s.Serve(transport.Peer{Node: "member"}, request, func(r transport.Response) { response = r })
		if hasAdvice := strings.Contains(string(response.Payload), "n1 "+cluster.TooOldAdvice); hasAdvice != isRefused {
			t.Errorf("access %d: the member's request got %+v", access, response)
		}

		if err := s.checkOutgoing(request); (err != nil) != isRefused {
			t.Errorf("access %d: a request to the member got %v", access, err)
		}
	}
}
