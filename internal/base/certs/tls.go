package certs

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// VerifyPeer verifies that a certificate chain belongs to a node of this cluster, and returns that
// node's identity. The error is a [*Refusal].
func (s *Store) VerifyPeer(chain []*x509.Certificate) (Identity, error) {
	st := s.current.Load()
	if _, err := buildChains(chain, st.Authorities, time.Now(), x509.ExtKeyUsageClientAuth); err != nil {
		return Identity{}, err
	}
	return nodeIdentity(chain[0], st.cluster, s.cfg.PeerNames)
}

// PeerTLS returns a new TLS configuration for both ends of a connection between nodes. It always
// uses the most recently loaded certificates. A caller that replaces VerifyConnection must call
// VerifyPeer itself, because nothing else verifies the peer.
func (s *Store) PeerTLS() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		SessionTicketsDisabled: true, // so that every connection presents a certificate
		ClientAuth:             tls.RequestClientCert,
		InsecureSkipVerify:     true, // VerifyConnection checks the peer's identity instead of its host name.
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &s.current.Load().keyPair, nil },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &s.current.Load().keyPair, nil },
		VerifyConnection: func(cs tls.ConnectionState) error {
			_, err := s.VerifyPeer(cs.PeerCertificates)
			return err
		},
	}
}

// HTTPTLS returns the TLS configuration for the next connection to the HTTP port. The caller must
// not modify it.
func (s *Store) HTTPTLS() *tls.Config { return s.current.Load().httpConfig }

// newHTTPConfig builds the TLS configuration of the HTTP port. The port presents the certificate of
// nodeBundle, or that of httpBundle if httpBundle is not empty (see chooseCertificate). A client
// certificate is optional, but is verified against the CAs of nodeBundle if the client sends one.
//
// The configuration offers no ALPN protocols, so all clients use HTTP/1. With HTTP/2, multiplexed
// requests would bypass the connection limit.
func newHTTPConfig(nodeBundle, httpBundle Bundle) *tls.Config {
	config := &tls.Config{
		MinVersion:   tls.VersionTLS12, // older Riak clients lack TLS 1.3
		Certificates: []tls.Certificate{nodeBundle.Certificate()},
		ClientAuth:   tls.VerifyClientCertIfGiven, ClientCAs: nodeBundle.Pool(),
		DynamicRecordSizingDisabled: true, // small records cost a system call each
	}
	keepResumedTickets(config)
	if len(httpBundle.Chain) > 0 {
		config.Certificates, config.GetCertificate = nil, chooseCertificate(httpBundle.Certificate(), nodeBundle.Certificate())
	}
	return config
}

// keepResumedTickets makes a server send an empty ticket when it resumes a TLS 1.2 session, so that
// the client goes on using its old ticket. By default, crypto/tls sends a replacement. nginx then
// gives up the old ticket without saving the new one, and its next handshake is a full one.
//
// No session lasts longer as a result, because crypto/tls counts a session's age from its full
// handshake, and checks the client's certificate again at each resumption. TLS 1.3 allows no empty
// tickets. The tickets use the keys of config, so the server must use config itself, not a clone.
func keepResumedTickets(config *tls.Config) {
	config.WrapSession = func(cs tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		if cs.DidResume && cs.Version == tls.VersionTLS12 {
			return nil, nil
		}
		return config.EncryptTicket(cs, session)
	}
}

// ClientName returns the name in the client certificate of a connection, or "" if the connection
// has no valid certificate of a client of this cluster. Both s and cs may be nil. A connection can
// outlive its certificate or the trust in its CA, so every call checks both again.
func (s *Store) ClientName(cs *tls.ConnectionState) string {
	if s == nil || cs == nil {
		return ""
	}
	st := s.current.Load()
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
