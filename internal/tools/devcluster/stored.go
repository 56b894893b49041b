package devcluster

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
)

// storedRing is the part of a node's ring.json that says who is a member.
type storedRing struct {
	Cluster string         `json:"cluster"`
	Version uint64         `json:"version"`
	Members []storedMember `json:"members"`
}

// storedIdentity is the part of a node's cartwheel.json that holds its UUID.
type storedIdentity struct {
	Node string `json:"node"`
}

type storedMember struct {
	UUID string `json:"uuid"`
	Name string `json:"name"`
	Dead bool   `json:"dead"`
}

// stored returns the nodes to start if the members in cfg.Data have changed since the first ring, and else none. gone
// counts the places below the next free one that these nodes do not take.
//
// The newest ring decides, because a node that has left keeps its directory and refuses to start on it.
func (cfg Config) stored() (members []member, gone int) {
	var newest storedRing
	for i := range mostNodes {
		if r := readStored[storedRing](cfg.member(i), "ring.json"); r.Version > newest.Version {
			newest = r
		}
	}
	if newest.Version <= 1 {
		return nil, 0
	}
	var peers []string
	places := 0
	for i := range mostNodes {
		m := cfg.member(i)
		uuid := readStored[storedIdentity](m, "cartwheel.json").Node
		if uuid != "" || slices.ContainsFunc(newest.Members, func(s storedMember) bool { return s.Name == m.name }) {
			places = i + 1
		}
		if slices.ContainsFunc(newest.Members, func(s storedMember) bool { return s.UUID == uuid && !s.Dead }) {
			members, peers = append(members, m), append(peers, m.peer)
		}
	}
	for i := range members {
		members[i].joins = peers // n1 may have left, and the ports may be new
	}
	return members, places - len(members)
}

// readStored returns a document of a node's directory, or the zero value if it is missing or damaged.
func readStored[T any](m member, name string) (none T) {
	var doc T
	text, err := os.ReadFile(filepath.Join(m.dir, name))
	if err != nil || json.Unmarshal(text, &doc) != nil {
		return none
	}
	return doc
}
