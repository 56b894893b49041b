package health

import (
	"fmt"
	"slices"
	"time"
)

// Peers is a member's report on TLS between nodes. A rejected connection is not a finding by
// itself, because any host on the network can cause one. A member whose connections are rejected
// shows up as down, and withRefusal adds the cause to that finding.
type Peers struct {
	Plain    []string  `json:"plain,omitempty"`    // members to which this member has a connection without TLS
	Refusals []Refusal `json:"refusals,omitempty"` // from the last minute, newest first
}

// Refusal describes a rejected connection between a member and another node.
type Refusal struct {
	Peer   string    `json:"peer"`   // the other node's address
	Reason string    `json:"reason"` // "by_peer" if the other node rejected the connection
	Why    string    `json:"why"`
	Last   time.Time `json:"last"`
}

// peersByMember returns the members' reports on peer TLS by name.
func peersByMember(members []Member) map[string]Peers {
	all := map[string]Peers{}
	for _, m := range members {
		if m.Report != nil && m.Report.Peers != nil {
			all[m.Name] = *m.Report.Peers
		}
	}
	return all
}

// withRefusal returns f, a finding about an unreachable member, with the cause added and the advice
// replaced if a connection to that member was recently rejected. called is the name of that member.
// caller is the name of the member that tried to connect, or "" for any member. Rejected incoming
// connections are ignored, because they identify only a host, which other programs may share.
func (e *evaluator) withRefusal(f Finding, caller, called string) Finding {
	i := slices.IndexFunc(e.Members, func(m Member) bool { return m.Name == called })
	for _, m := range e.Members {
		if i < 0 || caller != "" && m.Name != caller || m.Report == nil || m.Report.Peers == nil {
			continue
		}
		for _, r := range m.Report.Peers.Refusals {
			if r.Peer != e.Members[i].Peer {
				continue
			}
			refuses, refused := m.Name, called
			if r.Reason == "by_peer" {
				refuses, refused = called, m.Name
			}
			f.What += fmt.Sprintf(": %s rejects the connection with %s: %s", refuses, refused, r.Why)
			f.Do = "fix the certificates, the system clock or the --tls setting, and the nodes will reconnect automatically"
			return f
		}
	}
	return f
}
