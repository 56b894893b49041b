package cluster

// Node is the identity and configuration that a node announces to other nodes.
type Node struct {
	UUID   string `json:"UUID"`
	Name   string `json:"Name"`
	HTTP   string `json:"HTTP"` // advertised host:port
	Peer   string `json:"Peer"` // advertised host:port
	Zone   string `json:"Zone"`
	Weight int    `json:"Weight"`
}
