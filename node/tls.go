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

// newPeerTrust creates the check of peers' certificates, or returns nil if the node has no
// certificates. openTrust completes the check later, once the ring has been loaded.
func (n *Node) newPeerTrust() transport.Trust {
	if n.certs == nil {
		return nil
	}
	n.trust = wire(n, &membership.Trust{Certs: n.certs})
	return n.trust
}

// openTrust loads the known public keys of peers, and connects n.trust, which checks peers'
// certificates, to those keys and to the ring. It fails if the node's certificate and its ring
// belong to different clusters, and does nothing without certificates.
func (n *Node) openTrust() (err error) {
	if n.certs == nil {
		return nil
	}
	if n.peerKeys, err = membership.OpenKeys(n.dir); err != nil {
		return err
	}
	n.trust.Chain, n.trust.Keys = n.bootstrapper.Chain(), n.peerKeys
	return n.checkCertCluster()
}

// checkCertCluster gives the ring's cluster UUID to the certificate store, which then rejects the
// certificates of other clusters. It fails if the node's own certificate belongs to another
// cluster. It does nothing unless the node has both a ring and certificates.
func (n *Node) checkCertCluster() error {
	if doc := n.bootstrapper.Chain().Document(); doc != nil && n.certs != nil {
		if err := n.certs.SetCluster(doc.Cluster); err != nil {
			return fmt.Errorf("data directory %s and the certificate belong to different clusters: %w", n.dir.Path(), err)
		}
	}
	return nil
}

// lastRefusalSuffix describes the latest refused peer connection, as a suffix for the error of
// Ready. It returns "" if there was none.
func (n *Node) lastRefusalSuffix() string {
	if _, latest := n.transport.Refusals(); len(latest) > 0 {
		return fmt.Sprintf("; %s: %v", latest[0].Peer, &latest[0].Refusal)
	}
	return ""
}

// peerTLSReport returns the members that are connected without TLS and the latest refused
// connections, for the health report. It returns nil if the node has neither certificates nor
// refusals.
func (n *Node) peerTLSReport(view *quorum.View) *health.Peers {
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
