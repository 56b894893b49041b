package cluster

// Node is what a node tells the others about itself.
type Node struct {
	UUID   string `json:"UUID"`
	Name   string `json:"Name"`
	HTTP   string `json:"HTTP"` // host:port as the others reach them
	Peer   string `json:"Peer"` // host:port as the others reach them
	Zone   string `json:"Zone"`
	Weight int    `json:"Weight"`
}
