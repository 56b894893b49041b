package health

import (
	"fmt"
	"slices"
	"time"
)

// Peers is what a member says of TLS between nodes. None of it is a finding: any stranger can cause a refusal, and a member
// that is refused is away: see withRefusal.
type Peers struct {
	Plain    []string  `json:"plain,omitempty"`    // members with which it has a connection without TLS
	Refusals []Refusal `json:"refusals,omitempty"` // of the last minute, the latest first
}

// Refusal says why a member and another node did not connect.
type Refusal struct {
	Peer   string    `json:"peer"`   // an address
	Reason string    `json:"reason"` // "by_peer" if the other node refused
	Why    string    `json:"why"`
	Last   time.Time `json:"last"`
}

// peersOf returns what the members say of their peers, by name; nil if none says anything.
func peersOf(members []Member) map[string]Peers {
	all := map[string]Peers{}
	for _, m := range members {
		if m.Report != nil && m.Report.Peers != nil {
			all[m.Name] = *m.Report.Peers
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all
}

// withRefusal gives a finding about a member that is not reached its cause, if a call to it was refused lately.
// caller may be "" for any member. Refusals of callers do not count: they have only a host, which strangers may share.
func (j *judge) withRefusal(f Finding, caller, called string) Finding {
	i := slices.IndexFunc(j.Members, func(m Member) bool { return m.Name == called })
	for _, m := range j.Members {
		if i < 0 || caller != "" && m.Name != caller || m.Report == nil || m.Report.Peers == nil {
			continue
		}
		for _, r := range m.Report.Peers.Refusals {
			if r.Peer != j.Members[i].Peer {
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
