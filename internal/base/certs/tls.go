package certs

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// VerifyPeer returns the node of this cluster that a chain of certificates names. The error is a [*Refusal].
func (s *Store) VerifyPeer(chain []*x509.Certificate) (Identity, error) {
	st := s.now.Load()
	if _, err := verify(chain, st.Authorities, time.Now(), x509.ExtKeyUsageClientAuth); err != nil {
		return Identity{}, err
	}
	return nodeOf(chain[0], st.cluster, s.cfg.PeerNames)
}

// PeerTLS returns a new configuration for both ends of connections between nodes. It follows reloads. A caller that
// replaces its VerifyConnection must call VerifyPeer itself: nothing else checks the other end.
func (s *Store) PeerTLS() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		SessionTicketsDisabled: true, // every connection shows a certificate
		ClientAuth:             tls.RequestClientCert,
		InsecureSkipVerify:     true, // of host names, which say nothing about a node
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &s.now.Load().pair, nil },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &s.now.Load().pair, nil },
		VerifyConnection: func(cs tls.ConnectionState) error {
			_, err := s.VerifyPeer(cs.PeerCertificates)
			return err
		},
	}
}

// HTTPTLS returns the configuration for the next connection of a client. The caller must not change it.
func (s *Store) HTTPTLS() *tls.Config { return s.now.Load().http }

// httpTLS offers no protocols, so all clients speak HTTP/1. With HTTP/2 their requests would pass the bound on connections.
func httpTLS(b, forHTTP Bundle) *tls.Config {
	config := &tls.Config{
		MinVersion:   tls.VersionTLS12, // older clients of Riak have no 1.3
		Certificates: []tls.Certificate{b.Certificate()},
		ClientAuth:   tls.VerifyClientCertIfGiven, ClientCAs: b.Pool(),
		DynamicRecordSizingDisabled: true, // small records cost a system call each
	}
	if len(forHTTP.Chain) > 0 {
		config.Certificates, config.GetCertificate = nil, chooseCertificate(forHTTP.Certificate(), b.Certificate())
	}
	return config
}

// ClientName returns the client of this cluster that showed its certificate on a connection, or "". Both s and cs may be
// nil. A connection can outlast its certificate and its authority, so each call checks those again.
func (s *Store) ClientName(cs *tls.ConnectionState) string {
	if s == nil || cs == nil {
		return ""
	}
	st := s.now.Load()
	for _, path := range cs.VerifiedChains {
		id, _ := IdentityOf(path[0])
		trusted := slices.ContainsFunc(st.Authorities, path[len(path)-1].Equal)
		expired := slices.ContainsFunc(path, func(c *x509.Certificate) bool { return time.Now().After(c.NotAfter) })
		if id.Role == RoleClient && id.Cluster == st.cluster && trusted && !expired {
			return id.Name
		}
	}
	return ""
}
