package membership

import (
	"encoding/json"
	"fmt"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

const (
	// maxRequestBytes limits the size of a membership request. The largest valid requests, which
	// contain a ring or all candidates, stay below 3 MiB.
	maxRequestBytes = 8 << 20
	// maxTextBytes limits each string of a nodeInfo. A ring document has the same limit.
	maxTextBytes = 255
)

// nodeInfo describes a node in a hello.
type nodeInfo struct {
	Self        cluster.Node `json:"Self"`
	Incarnation uint64       `json:"Life"`   // a random number that distinguishes processes with the same UUID
	Expect      int          `json:"Expect"` // number of members of the initial ring

	NPerZone int `json:"NPerZone,omitempty"` // see BootstrapConfig
}

// isValid reports whether the required fields are set and no string is too long.
func (g nodeInfo) isValid() bool {
	s := g.Self
	for _, text := range []string{s.UUID, s.Name, s.HTTP, s.Peer, s.Zone} {
		if len(text) > maxTextBytes {
			return false
		}
	}
	return s.UUID != "" && s.Peer != "" && g.Expect >= 1
}

// hello is the discovery message. It is both the request and the response of cluster.KindHello.
type hello struct {
	From     nodeInfo        `json:"From"`
	Known    []nodeInfo      `json:"Known"`              // some candidates with which the sender has had recent contact
	Document json.RawMessage `json:"Document,omitempty"` // the sender's encoded ring, if it has one
	Proposal string          `json:"Proposal,omitempty"` // hash of the ring that the sender is proposing
}

func decodeHello(b []byte) (hello, error) { return decodeMessage[hello](b, "discovery message") }

// proposal is a proposed initial ring. It is the request of cluster.KindBootstrap, and the content
// of promiseFile.
type proposal struct {
	Proposer string        `json:"Lead"` // UUID of a member of Document
	Document ring.Document `json:"Document"`
}

func decodeProposal(b []byte) (proposal, error) {
	return decodeMessage[proposal](b, "bootstrap proposal")
}

// decodeMessage decodes a JSON message of at most maxRequestBytes. The description appears in errors.
func decodeMessage[T any](b []byte, description string) (T, error) {
	var message, zero T
	if len(b) > maxRequestBytes {
		return zero, fmt.Errorf("the %s has %d bytes, but the limit is %d", description, len(b), maxRequestBytes)
	}
	if err := json.Unmarshal(b, &message); err != nil {
		return zero, fmt.Errorf("malformed %s: %w", description, err)
	}
	return message, nil
}

// describeProposer returns the proposer's name and address, for messages.
func (p *proposal) describeProposer() string {
	for _, m := range p.Document.Members {
		if m.UUID == p.Proposer {
			return fmt.Sprintf("%s at %s", m.Name, m.Peer)
		}
	}
	return p.Proposer
}

// promiseResponse is the response to cluster.KindBootstrap.
type promiseResponse struct {
	Granted bool   `json:"Granted"`
	Reason  string `json:"Why,omitempty"` // why the request was not granted
}

// mustMarshal encodes a message or a metadata file as JSON.
func mustMarshal(message any) []byte {
	b, err := json.Marshal(message)
	if err != nil {
		panic(err) // Plain data always encodes.
	}
	return b
}
