package client

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// Cluster is one node's view of the cluster: the node's own state, the ring, the members and
// pending repairs. [Client.Cluster] returns it.
type Cluster struct {
	ID          string   `json:"cluster"`
	Node        string   `json:"node"` // the name of the node that responded
	Version     string   `json:"version"`
	Durability  string   `json:"durability"` // "fsync" if the node syncs writes before it acknowledges them, otherwise "os"
	Cores       int      `json:"cores"`      // the number of CPU cores that the node may use
	Ready       bool     `json:"ready"`      // whether the node serves requests
	NotReady    string   `json:"not_ready"`  // why the node is not ready, if it gives a reason
	Fenced      string   `json:"fenced"`     // why the node is read-only; empty if it accepts writes
	RingVersion uint64   `json:"ring_version"`
	Settled     bool     `json:"settled"` // true if no membership change is in progress
	Partitions  int      `json:"partitions"`
	N           int      `json:"n"`                  // the default number of replicas of a key
	PerZone     bool     `json:"per_zone,omitempty"` // every zone has N replicas
	Members     []Member `json:"members"`
	Repair      Repair   `json:"repair"`
	Verdict     *Verdict `json:"verdict"` // the cluster's health

	Versions *Versions `json:"versions"` // nil from a node without a ring

	MemoryLimit int64 `json:"memory_limit"` // the node's memory limit in bytes

	// Raw is the whole response, including fields that this type does not have.
	Raw json.RawMessage `json:"-"`
}

// Member describes one member of the cluster.
type Member struct {
	Name       string  `json:"name"`
	UUID       string  `json:"uuid"`
	Status     string  `json:"status"` // "joining", "member", "leaving" or "removed"
	Alive      bool    `json:"alive"`
	Storage    string  `json:"storage"` // "ok", or "down" if the member is read-only
	Calls      string  `json:"calls"`   // "ok", or "open" if the member is unresponsive and its circuit breaker is open
	Zone       string  `json:"zone"`
	HTTP       string  `json:"http"`       // the address of the member's HTTP API, as host:port
	Partitions int     `json:"partitions"` // the number of partitions that the member stores
	Share      float64 `json:"share"`      // the member's fraction of all partition replicas, from 0 to 1

	Scheme string     `json:"scheme"` // "http" or "https"
	TLS    *MemberTLS `json:"tls"`    // nil if the member has no certificates or did not respond

	// ReplacedBy names the node that is replacing this removed member. If that node has taken over
	// the name as well, Name is the member's UUID.
	ReplacedBy string `json:"replaced_by"`
}

// Repair describes the pending repairs that one node knows of. It identifies members by name.
type Repair struct {
	HintsPending int64      `json:"hints_pending"` // the total number of hints that the node stores
	Hints        []Hints    `json:"hints"`
	Dirty        []Dirty    `json:"dirty"`
	Unsure       []int      `json:"unsure"`     // the partitions that the node is recovering, because it may have lost writes
	Rebuilding   int        `json:"rebuilding"` // the number of partitions whose Merkle trees are being built
	Verified     []Verified `json:"verified"`
}

// Hints summarizes the hints that a node stores for one owner. A hint is a write that the node
// accepted while the owner was unreachable.
type Hints struct {
	Owner string `json:"owner"`
	Count int64  `json:"count"`
	Error string `json:"error"` // the error of the last delivery attempt, if it failed
}

// Dirty lists the partitions in which an owner needs repair, because it has missed writes for which
// no node stored a hint.
type Dirty struct {
	Owner      string `json:"owner"`
	Partitions []int  `json:"partitions"`
}

// Verified reports how recently anti-entropy has verified the partitions that a node shares with
// one peer.
type Verified struct {
	Peer string `json:"peer"`
	// Partitions is the number of shared partitions.
	Partitions int `json:"partitions"`
	// Never is how many of those partitions have not been verified since the node started, or since
	// a member last went down or came back.
	Never int `json:"never"`
	// OldestSeconds is the age of the least recent verification among the other partitions.
	OldestSeconds float64 `json:"oldest_seconds"`
}

// A [Verdict] is the cluster's overall health.
type Verdict struct {
	// State is "well" (healthy), "mending" (repairing itself) or "trouble" (degraded, so an
	// operator must act).
	State string `json:"state"`
	// Text summarizes the most severe finding, or says that the cluster is healthy.
	Text string `json:"text"`
	// Findings lists the problems, most severe first.
	Findings []Finding `json:"findings"`
}

// Finding is one problem that affects the cluster's health. State has the same values as
// [Verdict.State], and Kind identifies the type of problem, such as "disk" or "clock".
type Finding struct {
	State  string    `json:"state"`
	Kind   string    `json:"kind"`
	Member string    `json:"member"` // the affected member, or empty for the whole cluster
	Since  time.Time `json:"since"`  // when the problem started, or zero if that is unknown
	What   string    `json:"what"`   // a description of the problem
	Do     string    `json:"do"`     // advice for the operator
}

// Cluster returns one node's view of the cluster. It also succeeds if that node is not ready to
// serve other requests, but prefers a node that reaches a majority of the members.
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
