package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Refusal is the error for a rejected certificate. Its text includes the offending name or date.
type Refusal struct {
	Reason string // one of the Reason constants, usable as a metric label
	Fault  string // what is wrong with the certificate; unlike the full text, it does not change with the time

	now time.Time // the time of the check, if Reason is ReasonDate
}

// The values of Refusal.Reason.
const (
	ReasonMissing   = "no_certificate"
	ReasonDate      = "date"
	ReasonAuthority = "authority"
	ReasonRole      = "role"
	ReasonCluster   = "cluster"
)

func (r *Refusal) Error() string {
	if r.now.IsZero() {
		return r.Fault
	}
	return r.Fault + " (the current time is " + Date(r.now) + ")"
}

func newRefusal(reason, format string, args ...any) error {
	return &Refusal{Reason: reason, Fault: fmt.Sprintf(format, args...)}
}

// Date formats a certificate's start or expiry time for messages.
func Date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// checkDates returns a [*Refusal] if c has expired or is not valid yet.
func checkDates(c *x509.Certificate, now time.Time) error {
	switch {
	case now.After(c.NotAfter):
		return &Refusal{ReasonDate, fmt.Sprintf("the certificate of %s expired on %s", Holder(c), Date(c.NotAfter)), now}
	case now.Before(c.NotBefore):
		return &Refusal{ReasonDate, fmt.Sprintf("the certificate of %s is not valid before %s", Holder(c), Date(c.NotBefore)), now}
	}
	return nil
}

func newCertPool(list []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool
}

// buildChains verifies the first certificate of chain for the given time and key usage, and returns
// all valid chains from that certificate to one of the trusted CAs. The error is a [*Refusal].
func buildChains(chain, authorities []*x509.Certificate, now time.Time, use x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	if len(chain) == 0 {
		return nil, newRefusal(ReasonMissing, "no certificate was presented")
	}
	leaf := chain[0]
	paths, err := leaf.Verify(x509.VerifyOptions{
		Roots: newCertPool(authorities), Intermediates: newCertPool(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use},
	})
	if err == nil {
		return paths, nil
	}
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch _, unknown := errors.AsType[x509.UnknownAuthorityError](err); {
	case unknown:
		return nil, unknownIssuerError(chain, authorities)
	case isInvalid && checkDates(invalid.Cert, now) != nil:
		return nil, checkDates(invalid.Cert, now)
	case isInvalid && invalid.Reason == x509.IncompatibleUsage:
		return nil, newRefusal(ReasonRole, "the certificate of %s lacks a required key usage: "+
			"nodes need both serverAuth and clientAuth; a certificate with only serverAuth can be used as --http-cert", Holder(leaf))
	}
	return nil, newRefusal(ReasonAuthority, "the certificate of %s is not valid: %.200q", Holder(leaf), err)
}

// unknownIssuerError returns the refusal for a chain that leads to no trusted CA. It names the
// issuer of the chain's last certificate, because that is the CA that the operator must add to
// ca.crt.
func unknownIssuerError(chain, authorities []*x509.Certificate) error {
	last, problem := chain[len(chain)-1], "which is not in "+AuthorityFile
	if slices.ContainsFunc(authorities, func(a *x509.Certificate) bool { return bytes.Equal(a.RawSubject, last.RawIssuer) }) {
		problem = "but the CA with that name in " + AuthorityFile + " has a different key, or the chain is incomplete or uses SHA-1"
	}
	return newRefusal(ReasonAuthority, "the certificate of %s is signed by %.100q, %s", Holder(chain[0]), last.Issuer.CommonName, problem)
}

// nodeIdentity returns the identity in a verified certificate, or a [*Refusal] if the certificate
// does not belong to a node of the given cluster. An empty cluster accepts the nodes of any
// cluster. A certificate with several host names may identify further nodes; see
// [Store.Identifies].
func nodeIdentity(c *x509.Certificate, cluster, peerNames string) (Identity, error) {
	id, ok := IdentityOf(c)
	if hosts := matchPeerNames(c.DNSNames, peerNames); !ok && len(hosts) > 0 {
		name, _, _ := strings.Cut(hosts[0], ".")
		id, ok = Identity{Role: RoleNode, Name: name}, true
	}
	switch {
	case !ok && peerNames == "":
		return Identity{}, newRefusal(ReasonRole, "the certificate of %s has no cartwheel:// URI that identifies a node, and --peer-names is not set", Holder(c))
	case !ok:
		return Identity{}, newRefusal(ReasonRole, "the certificate of %s has no host name that matches --peer-names %s", Holder(c), peerNames)
	case id.Role != RoleNode:
		return Identity{}, newRefusal(ReasonRole, "the certificate was issued for %s, not for a node", Holder(c))
	case id.Cluster != "" && cluster != "" && id.Cluster != cluster:
		return Identity{}, newRefusal(ReasonCluster, "the certificate was issued for %s, but this is cluster %s", Holder(c), cluster)
	}
	return id, nil
}
