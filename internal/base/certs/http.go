package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"
)

// loadHTTPCertificate loads the separate certificate of the HTTP port into st, if one is
// configured. It rejects a certificate that is outside its validity period or cannot be used by a
// server. After an error, st is unchanged. The issuer is not verified, because only the clients
// know which CAs they trust.
func (st *state) loadHTTPCertificate(cfg Config, now time.Time) (changed bool, err error) {
	if cfg.HTTPCert == "" {
		return false, nil
	}
	b, err := ReadKeyPair(cfg.HTTPCert, cfg.HTTPKey)
	if err != nil || b.equal(st.httpBundle) {
		return false, err
	}
	leaf := b.Chain[0]
	if err := checkDates(leaf, now); err != nil {
		return false, fmt.Errorf("%s: %w", cfg.HTTPCert, err)
	}
	allowsServerAuth := func(use x509.ExtKeyUsage) bool {
		return use == x509.ExtKeyUsageServerAuth || use == x509.ExtKeyUsageAny
	}
	if len(leaf.ExtKeyUsage) > 0 && !slices.ContainsFunc(leaf.ExtKeyUsage, allowsServerAuth) {
		return false, fmt.Errorf("%s: the certificate of %s lacks the key usage serverAuth, which --http-cert needs", cfg.HTTPCert, Holder(leaf))
	}
	st.httpBundle = b
	return true, nil
}

// HTTPCertificate returns the separate certificate of the HTTP port, or nil if there is none.
func (s *Store) HTTPCertificate() *x509.Certificate {
	if chain := s.current.Load().httpBundle.Chain; len(chain) > 0 {
		return chain[0]
	}
	return nil
}

// chooseCertificate prefers the certificate of the HTTP port. It returns the node's certificate if only that one is valid
// for the host that the client asked for, so that clients which use a member's internal address keep working.
func chooseCertificate(httpBundle, node tls.Certificate) func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		host := hello.ServerName
		if host == "" { // clients send no server name for an IP address
			host, _, _ = net.SplitHostPort(hello.Conn.LocalAddr().String())
		}
		if httpBundle.Leaf.VerifyHostname(host) != nil && node.Leaf.VerifyHostname(host) == nil {
			return &node, nil
		}
		return &httpBundle, nil
	}
}
