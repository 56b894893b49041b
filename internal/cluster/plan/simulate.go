package plan

import (
	"fmt"

	"cartwheel/ring"
)

// Simulation describes a hypothetical cluster and a membership change, for capacity planning.
type Simulation struct {
	Nodes, Zones, Partitions, N int
	Weights                     []int // assigned to the nodes cyclically; empty gives every node weight 1

	Add, Remove int  // numbers of members to add and to remove
	Replace     bool // also replace one dead member with a new node
}

// MaxNodes limits the size of a simulated cluster, including its new members.
const MaxNodes = 1000

// Run builds the simulated ring and returns the plan for the change.
func (s Simulation) Run() (Plan, error) {
	if all := s.Nodes + s.Add; s.Nodes < 1 || s.Add < 0 || s.Remove < 0 || all > MaxNodes {
		return Plan{}, fmt.Errorf("cannot plan for %d nodes with %d added and %d removed; the total must be 1 to %d nodes",
			s.Nodes, s.Add, s.Remove, MaxNodes)
	}
	if s.Zones < 1 {
		return Plan{}, fmt.Errorf("cannot plan for %d zones; use at least 1", s.Zones)
	}
	d := ring.Document{Cluster: "simulated", Version: 1, Partitions: s.Partitions, N: s.N, Tokens: ring.DefaultTokens}
	for i := range s.Nodes {
		d.Members = append(d.Members, s.newMember(i))
	}
	var c ring.Change
	for i := range s.Add {
		c.Join = append(c.Join, s.newMember(s.Nodes+i))
	}
	for i := range min(s.Remove, s.Nodes) {
		c.Leave = append(c.Leave, d.Members[s.Nodes-1-i].UUID)
	}
	if s.Replace {
		dead := d.Members[0]
		substitute := dead
		substitute.UUID, substitute.Name, substitute.Tokens = "new-"+dead.UUID, dead.Name+"-new", dead.UUID
		c.Dead, c.Join = append(c.Dead, dead.UUID), append(c.Join, substitute)
	}
	return Compute(d, c, Measurements{})
}

// newMember returns the simulated member with index i. Names are padded with zeros, so that they
// sort in numerical order.
func (s Simulation) newMember(i int) ring.Member {
	digits := len(fmt.Sprint(s.Nodes + s.Add))
	m := ring.Member{UUID: fmt.Sprintf("simulated-%d", i+1), Name: fmt.Sprintf("n%0*d", digits, i+1), Weight: 1, Status: ring.StatusMember}
	if s.Zones > 1 {
		m.Zone = fmt.Sprintf("z%d", i%s.Zones+1)
	}
	if len(s.Weights) > 0 {
		m.Weight = s.Weights[i%len(s.Weights)]
	}
	return m
}
