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

// Refusal is the error for a certificate that is not accepted. Its text has the name or date that is wrong.
type Refusal struct {
	Reason string // one of the constants below, fit for the label of a metric
	Fault  string // what is wrong with the certificate; unlike the full text, it does not change with the time

	now time.Time // the time of the check, if Reason is ReasonDate
}

// The reasons of a Refusal.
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

func refuse(reason, format string, args ...any) error {
	return &Refusal{Reason: reason, Fault: fmt.Sprintf(format, args...)}
}

// Date formats a time of a certificate for people.
func Date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

func checkDates(c *x509.Certificate, now time.Time) error {
	switch {
	case now.After(c.NotAfter):
		return &Refusal{ReasonDate, fmt.Sprintf("the certificate of %s expired on %s", Holder(c), Date(c.NotAfter)), now}
	case now.Before(c.NotBefore):
		return &Refusal{ReasonDate, fmt.Sprintf("the certificate of %s is not valid before %s", Holder(c), Date(c.NotBefore)), now}
	}
	return nil
}

func poolOf(list []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool
}

// verify returns the paths from the first certificate of a chain to the authorities.
func verify(chain, authorities []*x509.Certificate, now time.Time, use x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	if len(chain) == 0 {
		return nil, refuse(ReasonMissing, "no certificate was presented")
	}
	leaf := chain[0]
	paths, err := leaf.Verify(x509.VerifyOptions{
		Roots: poolOf(authorities), Intermediates: poolOf(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use},
	})
	if err == nil {
		return paths, nil
	}
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch _, unknown := errors.AsType[x509.UnknownAuthorityError](err); {
	case unknown:
		return nil, unknownSigner(chain, authorities)
	case isInvalid && checkDates(invalid.Cert, now) != nil:
		return nil, checkDates(invalid.Cert, now)
	case isInvalid && invalid.Reason == x509.IncompatibleUsage:
		return nil, refuse(ReasonRole, "the certificate of %s lacks a required key usage: "+
			"nodes need both serverAuth and clientAuth; a certificate with only serverAuth can be used as --http-cert", Holder(leaf))
	}
	return nil, refuse(ReasonAuthority, "the certificate of %s is not valid: %.200q", Holder(leaf), err)
}

// unknownSigner names the authority at the end of a chain, since that one belongs into the file.
func unknownSigner(chain, authorities []*x509.Certificate) error {
	last, lack := chain[len(chain)-1], "which is not in "+AuthorityFile
	if slices.ContainsFunc(authorities, func(a *x509.Certificate) bool { return bytes.Equal(a.RawSubject, last.RawIssuer) }) {
		lack = "but the CA with that name in " + AuthorityFile + " has a different key, or the chain is incomplete or uses SHA-1"
	}
	return refuse(ReasonAuthority, "the certificate of %s is signed by %.100q, %s", Holder(chain[0]), last.Issuer.CommonName, lack)
}

// nodeOf returns the node that a verified certificate names. An empty cluster accepts the nodes of any.
// A certificate with host names may identify further nodes; see [Store.Identifies].
func nodeOf(c *x509.Certificate, cluster, peerNames string) (Identity, error) {
	id, ok := IdentityOf(c)
	if hosts := nodeHosts(c.DNSNames, peerNames); !ok && len(hosts) > 0 {
		name, _, _ := strings.Cut(hosts[0], ".")
		id, ok = Identity{Role: RoleNode, Name: name}, true
	}
	switch {
	case !ok && peerNames == "":
		return Identity{}, refuse(ReasonRole, "the certificate of %s has no cartwheel:// name, and --peer-names is not set", Holder(c))
	case !ok:
		return Identity{}, refuse(ReasonRole, "the certificate of %s has no host name that matches --peer-names %s", Holder(c), peerNames)
	case id.Role != RoleNode:
		return Identity{}, refuse(ReasonRole, "the certificate was issued for %s, not for a node", Holder(c))
	case id.Cluster != "" && cluster != "" && id.Cluster != cluster:
		return Identity{}, refuse(ReasonCluster, "the certificate was issued for %s, but this is cluster %s", Holder(c), cluster)
	}
	return id, nil
}
