package membership

import (
	"encoding/json"
	"fmt"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

const (
	// maxRequestBytes bounds a greeting or a proposal that is decoded. The largest honest ones, with a ring document or
	// all candidates, stay below 3 MiB.
	maxRequestBytes = 8 << 20
	// maxTextBytes bounds each text of a greeting; that of a ring document is the same.
	maxTextBytes = 255
)

// greeting is how a candidate presents itself.
type greeting struct {
	Self   cluster.Node `json:"Self"`
	Life   uint64       `json:"Life"`   // random per process: tells it from another one with its uuid
	Expect int          `json:"Expect"` // members of the first ring
}

// valid reports whether the greeting is one that a node could send.
func (g greeting) valid() bool {
	s := g.Self
	for _, text := range []string{s.UUID, s.Name, s.HTTP, s.Peer, s.Zone} {
		if len(text) > maxTextBytes {
			return false
		}
	}
	return s.UUID != "" && s.Peer != "" && g.Expect >= 1
}

// hello is both the request and the answer of cluster.KindHello.
type hello struct {
	From     greeting        `json:"From"`
	Known    []greeting      `json:"Known"`              // candidates that From has heard lately
	Document json.RawMessage `json:"Document,omitempty"` // the encoded ring, if there is one
	Proposal string          `json:"Proposal,omitempty"` // hash of the document that From is proposing
}

func decodeHello(b []byte) (h hello, err error) {
	if len(b) > maxRequestBytes {
		return hello{}, fmt.Errorf("the discovery message has %d bytes, but the limit is %d", len(b), maxRequestBytes)
	}
	if err := json.Unmarshal(b, &h); err != nil {
		return hello{}, fmt.Errorf("malformed discovery message: %w", err)
	}
	return h, nil
}

// proposal is a first ring and who proposes it; it is the request of cluster.KindForm and what is
// kept as a promise.
type proposal struct {
	Lead     string        `json:"Lead"` // uuid, of a member
	Document ring.Document `json:"Document"`
}

func decodeProposal(b []byte) (p proposal, err error) {
	if len(b) > maxRequestBytes {
		return proposal{}, fmt.Errorf("the bootstrap proposal has %d bytes, but the limit is %d", len(b), maxRequestBytes)
	}
	if err := json.Unmarshal(b, &p); err != nil {
		return proposal{}, fmt.Errorf("malformed bootstrap proposal: %w", err)
	}
	return p, nil
}

// lead returns the name and address of the node that proposes p.
func (p *proposal) lead() string {
	for _, m := range p.Document.Members {
		if m.UUID == p.Lead {
			return fmt.Sprintf("%s at %s", m.Name, m.Peer)
		}
	}
	return p.Lead
}

// promised is the answer of cluster.KindForm.
type promised struct {
	Granted bool   `json:"Granted"`
	Why     string `json:"Why,omitempty"` // not
}

// encode returns a message, or a promise, as JSON.
func encode(message any) []byte {
	b, err := json.Marshal(message)
	if err != nil {
		panic(err) // plain data: cannot fail
	}
	return b
}
