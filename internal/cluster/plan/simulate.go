package plan

import (
	"fmt"

	"cartwheel/ring"
)

// A Simulation is a cluster that does not exist, and a change of its members.
type Simulation struct {
	Nodes, Zones, Partitions, N int
	Weights                     []int // of the nodes in turn, again and again; none: 1 for all

	Add, Remove int  // members
	Replace     bool // a dead member by a new one
}

// MostNodes bounds a simulated cluster, new members included.
const MostNodes = 1000

// Run returns what the change does.
func (s Simulation) Run() (Forecast, error) {
	if all := s.Nodes + s.Add; s.Nodes < 1 || s.Add < 0 || s.Remove < 0 || all > MostNodes {
		return Forecast{}, fmt.Errorf("cannot plan for %d nodes with %d added and %d removed; the total must be 1 to %d nodes",
			s.Nodes, s.Add, s.Remove, MostNodes)
	}
	if s.Zones < 1 {
		return Forecast{}, fmt.Errorf("cannot plan for %d zones; use at least 1", s.Zones)
	}
	d := ring.Document{Cluster: "simulated", Version: 1, Partitions: s.Partitions, N: s.N, Tokens: ring.DefaultTokens}
	for i := range s.Nodes {
		d.Members = append(d.Members, s.member(i))
	}
	var c ring.Change
	for i := range s.Add {
		c.Join = append(c.Join, s.member(s.Nodes+i))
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
	return Of(d, c, Known{})
}

// member returns the member of that number, from 0. Names have the same length, so that their order is that of the
// numbers.
func (s Simulation) member(i int) ring.Member {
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
