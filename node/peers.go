package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/base/certs"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/monitor/health"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// reasonName refuses a member that shows the certificate of another node.
const reasonName = "name"

// trust implements transport.Trust: a peer needs a certificate of the cluster, and the ring must not contradict it.
type trust Node

func (n *Node) peerTrust() transport.Trust {
	if n.certs == nil {
		return nil
	}
	return (*trust)(n)
}

func (t *trust) Mode() transport.Mode { return transport.Mode(t.certs.Mode()) }

func (t *trust) TLS() *tls.Config {
	cfg := t.certs.PeerTLS()
	cfg.VerifyConnection = nil // Check does that
	return cfg
}

func (t *trust) Generations() (own, rules uint64) {
	if doc := t.former.Chain().Document(); doc != nil {
		rules = doc.Version + t.keys.Digest()
	}
	return t.certs.Generation(), rules
}

func (t *trust) Check(chain []*x509.Certificate, uuid string) *transport.Refusal {
	id, err := t.certs.VerifyPeer(chain)
	if err != nil {
		reason := certs.ReasonAuthority
		if r, ok := errors.AsType[*certs.Refusal](err); ok {
			reason = r.Reason
		}
		return &transport.Refusal{Reason: reason, Text: err.Error()}
	}
	doc := t.former.Chain().Document()
	if doc == nil || uuid == "" {
		return nil
	}
	key := sha256.Sum256(chain[0].RawSubjectPublicKeyInfo)
	shown := membership.Credential{UUID: uuid, Name: cmp.Or(t.memberOf(chain[0], uuid, doc), id.Name), Key: hex.EncodeToString(key[:16]), Expires: chain[0].NotAfter}
	switch removed, err := t.keys.Admit(doc, shown); {
	case removed:
		return &transport.Refusal{Reason: transport.ReasonRemoved, Text: err.Error()}
	case err != nil:
		return &transport.Refusal{Reason: reasonName, Text: err.Error()}
	}
	return nil
}

// memberOf returns the name of a member that the certificate identifies, or "". If there are several, it prefers the member
// with this UUID.
func (t *trust) memberOf(c *x509.Certificate, uuid string, doc *ring.Document) (name string) {
	for _, m := range doc.Members {
		if (name == "" || m.UUID == uuid) && t.certs.Identifies(c, m.Name) {
			name = m.Name
		}
	}
	return name
}

// openTrust reads what the data directory knows of the peers' keys.
func (n *Node) openTrust() (err error) {
	if n.certs == nil {
		return nil
	}
	if n.keys, err = membership.OpenKeys(n.dir); err != nil {
		return err
	}
	return n.checkCluster()
}

// checkCluster compares the cluster of the certificate with that of the ring, if the node has both.
func (n *Node) checkCluster() error {
	if doc := n.former.Chain().Document(); doc != nil && n.certs != nil {
		if err := n.certs.SetCluster(doc.Cluster); err != nil {
			return fmt.Errorf("data directory %s and the certificate belong to different clusters: %w", n.dir.Path(), err)
		}
	}
	return nil
}

// keepKeys saves and spreads the keys that handshakes have shown, until ctx ends. A handshake does not wait for the disk.
func (n *Node) keepKeys(ctx context.Context) {
	var kept uint64
	for n.keys != nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
		digest := n.keys.Digest()
		if err := n.keys.Save(); err != nil {
			n.log.Warn("could not save the public keys of the members; will retry", "err", err)
		}
		if digest != kept {
			kept = digest
			n.gossip.Load().Publish()
		}
	}
}

// lastRefusal continues the sentence that says why there is no ring.
func (n *Node) lastRefusal() string {
	if _, latest := n.transport.Refusals(); len(latest) > 0 {
		return fmt.Sprintf("; %s: %v", latest[0].Peer, &latest[0].Refusal)
	}
	return ""
}

// peersReport is nil on a node that has nothing to do with TLS.
func (n *Node) peersReport(view *quorum.View) *health.Peers {
	_, latest := n.transport.Refusals()
	if n.certs == nil && len(latest) == 0 {
		return nil
	}
	p, plain := &health.Peers{}, n.transport.PlainPeers()
	for _, m := range view.Ring.Members() {
		if plain[m.UUID] || n.certs.Mode() == certs.Plain && m.UUID != n.self.UUID && !m.Dead {
			p.Plain = append(p.Plain, m.Name)
		}
	}
	slices.Sort(p.Plain)
	for _, r := range latest {
		p.Refusals = append(p.Refusals, health.Refusal{Peer: r.Peer, Reason: r.Reason, Why: r.Text, Last: r.Last})
	}
	return p
}

func (n *Node) peerSamples() (samples []httpapi.Sample) {
	counts, _ := n.transport.Refusals()
	for _, reason := range []string{
		transport.ReasonPlain, transport.ReasonHandshake, certs.ReasonMissing, certs.ReasonAuthority, certs.ReasonDate, certs.ReasonRole,
		certs.ReasonCluster, reasonName, transport.ReasonRemoved, transport.ReasonByPeer,
	} {
		samples = append(samples, httpapi.Sample{
			Name: "peers_refused_total", Help: "Rejected connections between nodes, by reason. " +
				"The reason by_peer means that the other node rejected this node.",
			Labels: map[string]string{"reason": reason}, Value: float64(counts[reason]),
		})
	}
	return samples
}
