package devcluster

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
)

// storedRing is the part of a node's ring.json that lists the members.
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
	Zone string `json:"zone"`
	Dead bool   `json:"dead"`
}

// storedMembers returns the nodes to start if the cluster in cfg.Data has had a membership change
// since its bootstrap, and otherwise nil. retiredSlots is the number of port slots that were used
// before but belong to none of these nodes.
//
// The members come from the newest ring and not from the directories, because a node that has left
// keeps its directory and refuses to start with it.
func (cfg Config) storedMembers() (members []member, retiredSlots int) {
	newest := cfg.newestRing()
	if newest.Version <= 1 {
		return nil, 0
	}
	var peers []string
	usedSlots := 0
	for i := range maxNodes {
		m := cfg.memberAt(i)
		uuid := readMetadataFile[storedIdentity](m, "cartwheel.json").Node
		if uuid != "" || slices.ContainsFunc(newest.Members, func(s storedMember) bool { return s.Name == m.name }) {
			usedSlots = i + 1
		}
		if slices.ContainsFunc(newest.Members, func(s storedMember) bool { return s.UUID == uuid && !s.Dead }) {
			members, peers = append(members, m), append(peers, m.peer)
		}
	}
	for i := range members {
		members[i].joinAddrs = peers // n1 may have left, and the ports may have changed
	}
	return members, usedSlots - len(members)
}

// HasStoredRing reports whether cfg.Data holds a cluster from an earlier run.
func (cfg Config) HasStoredRing() bool { return cfg.Data != "" && cfg.newestRing().Version > 0 }

// newestRing returns the ring with the highest version in cfg.Data, or the zero value for a new cluster.
func (cfg Config) newestRing() (newest storedRing) {
	for i := range maxNodes {
		if r := readMetadataFile[storedRing](cfg.memberAt(i), "ring.json"); r.Version > newest.Version {
			newest = r
		}
	}
	return newest
}

// readMetadataFile decodes a JSON file in a node's data directory. It returns the zero value if the
// file is missing or corrupt.
func readMetadataFile[T any](m member, name string) (none T) {
	var doc T
	text, err := os.ReadFile(filepath.Join(m.dir, name))
	if err != nil || json.Unmarshal(text, &doc) != nil {
		return none
	}
	return doc
}
