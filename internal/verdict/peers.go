package verdict

import "time"

// Peers is what a member says of TLS between nodes. None of it is a finding: any stranger can cause a refusal, and a member
// that is refused is away.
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
