package client

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// Cluster is how one node sees the cluster: itself, the ring, the members, and what is left to repair. Fields that an
// older node does not know are zero.
type Cluster struct {
	ID          string   `json:"cluster"`
	Node        string   `json:"node"` // that answered
	Version     string   `json:"version"`
	Durability  string   `json:"durability"` // when a write of that node counts: "fsync" or "os"
	Cores       int      `json:"cores"`      // that it may use
	Ready       bool     `json:"ready"`      // it serves
	NotReady    string   `json:"not_ready"`  // why not, if it says so
	Fenced      string   `json:"fenced"`     // why its store takes no writes; empty: it does
	RingVersion uint64   `json:"ring_version"`
	Settled     bool     `json:"settled"` // no change of the ring is under way
	Partitions  int      `json:"partitions"`
	N           int      `json:"n"` // replicas of a key, unless its bucket says otherwise
	Members     []Member `json:"members"`
	Repair      Repair   `json:"repair"`
	Verdict     *Verdict `json:"verdict"` // nil: the node is of an older version

	Versions *Versions `json:"versions"` // nil: the node is of an older version, or has no ring

	MemoryLimit int64 `json:"memory_limit"` // bytes that the node may take

	// Raw is the whole answer, with what this type does not have.
	Raw json.RawMessage `json:"-"`
}

// Member is a member of the ring.
type Member struct {
	Name       string  `json:"name"`
	UUID       string  `json:"uuid"`
	Status     string  `json:"status"` // "joining", "member", "leaving" or "removed"
	Alive      bool    `json:"alive"`
	Storage    string  `json:"storage"` // "ok", or "down" if its store takes no writes
	Calls      string  `json:"calls"`   // "ok", or "open" while it is left alone as it did not answer
	Zone       string  `json:"zone"`
	HTTP       string  `json:"http"`       // host:port
	Partitions int     `json:"partitions"` // of which it has a replica
	Share      float64 `json:"share"`      // of all replicas, 0 to 1

	Scheme string     `json:"scheme"` // of HTTP: "http" or "https"; empty from older nodes
	TLS    *MemberTLS `json:"tls"`    // nil if it has no certificates or does not answer

	// ReplacedBy names the node that is taking the place of this removed member. If that node has taken over the name as well,
	// Name is the member's UUID.
	ReplacedBy string `json:"replaced_by"`
}

// Repair is what a node knows of copies that are not where they belong. Members have their names.
type Repair struct {
	HintsPending int64      `json:"hints_pending"` // writes that the node keeps for others
	Hints        []Hints    `json:"hints"`
	Dirty        []Dirty    `json:"dirty"`
	Unsure       []int      `json:"unsure"`     // partitions in which the node may lack acknowledged writes
	Rebuilding   int        `json:"rebuilding"` // partitions that it scans before they can be compared
	Verified     []Verified `json:"verified"`
}

// Hints are writes that a node keeps for their owner.
type Hints struct {
	Owner string `json:"owner"`
	Count int64  `json:"count"`
	Error string `json:"error"` // of the last attempt to deliver them; empty if it went well
}

// Dirty is a member that lacks writes.
type Dirty struct {
	Owner      string `json:"owner"`
	Partitions []int  `json:"partitions"`
}

// Verified says how fresh the comparison with another member is.
type Verified struct {
	Peer          string  `json:"peer"`
	Partitions    int     `json:"partitions"` // that both have
	Never         int     `json:"never"`      // not compared since a member last came or went
	OldestSeconds float64 `json:"oldest_seconds"`
}

// Verdict says whether all is well.
type Verdict struct {
	State    string    `json:"state"`    // "well", "mending" if the cluster sees to it by itself, or "trouble"
	Text     string    `json:"text"`     // the worst finding in a sentence, or that all is well
	Findings []Finding `json:"findings"` // the worst first
}

// Finding is one thing that is not as it should be.
type Finding struct {
	State  string    `json:"state"`
	Kind   string    `json:"kind"`
	Member string    `json:"member"` // that it is about; empty: the whole cluster
	Since  time.Time `json:"since"`  // zero: not known
	What   string    `json:"what"`   // is wrong
	Do     string    `json:"do"`     // about it
}

// Cluster asks one node how it sees the cluster. A node that does not serve yet answers, too.
func (c *Client) Cluster(ctx context.Context) (*Cluster, error) {
	v := &Cluster{}
	if err := c.GetJSON(ctx, "/cluster", nil, &v.Raw); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(v.Raw, v); err != nil {
		return nil, fmt.Errorf("client: decode the response from /cluster: %w", err)
	}
	return v, nil
}
