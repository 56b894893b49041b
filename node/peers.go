package node

import (
	"fmt"
	"slices"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/server/tlsmanager"
	"cartwheel/quorum"
)

// openCerts loads the node's certificates, if it has any.
func (n *Node) openCerts() (err error) {
	n.tls, err = tlsmanager.Open(certs.Config{
		Dir: n.cfg.Certs, Name: n.cfg.Name, Mode: n.cfg.TLS, PeerNames: n.cfg.PeerNames, HTTPCert: n.cfg.HTTPCert, HTTPKey: n.cfg.HTTPKey,
	}, n.log)
	if err == nil {
		n.certs = n.tls.Store()
	}
	return err
}

// peerTrust returns the check of peers' certificates, or nil without certificates. openTrust completes it.
func (n *Node) peerTrust() transport.Trust {
	if n.certs == nil {
		return nil
	}
	n.trust = &membership.Trust{Certs: n.certs}
	return n.trust
}

// openTrust reads what the data directory knows of the peers' keys.
func (n *Node) openTrust() (err error) {
	if n.certs == nil {
		return nil
	}
	if n.keys, err = membership.OpenKeys(n.dir); err != nil {
		return err
	}
	n.trust.Chain, n.trust.Keys = n.former.Chain(), n.keys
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
