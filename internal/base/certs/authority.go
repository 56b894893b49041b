package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The default lifetimes, in days, of a CA certificate and of a node or client certificate.
const (
	AuthorityDays = 3650
	HolderDays    = 730
)

// Validity is the period in which a certificate is valid.
type Validity struct{ From, Until time.Time }

// Days returns a validity period that ends the given number of days from now. The period starts an
// hour ago, so that machines whose clocks are slightly behind accept the certificate.
func Days(days int) Validity {
	now := time.Now()
	return Validity{now.Add(-time.Hour), now.AddDate(0, 0, days)}
}

// Authority is the certificate authority (CA) of one cluster.
type Authority struct {
	Cluster     string
	Certificate *x509.Certificate
	key         crypto.Signer
}

// NewAuthority creates a self-signed CA with a new key, for the cluster with the given UUID.
func NewAuthority(cluster string, v Validity) (*Authority, error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	// The random name distinguishes the old and the new CA of a cluster during a rotation.
	t := newTemplate(Identity{cluster, RoleAuthority, strings.ToLower(rand.Text()[:8])}, v)
	t.IsCA, t.MaxPathLenZero, t.KeyUsage = true, true, x509.KeyUsageCertSign
	a := &Authority{Cluster: cluster, Certificate: t, key: key}
	if a.Certificate, err = a.sign(t, key); err != nil {
		return nil, err
	}
	return a, nil
}

// Issue creates a new key and a certificate for a node or client. A node certificate is valid for
// the given hosts and for the loopback addresses.
func (a *Authority) Issue(role Role, name string, v Validity, hosts ...string) (Bundle, error) {
	key, err := newKey()
	if err != nil {
		return Bundle{}, err
	}
	return a.issueForKey(key, role, name, v, hosts)
}

// issueForKey is like Issue, but certifies an existing key.
func (a *Authority) issueForKey(key crypto.Signer, role Role, name string, v Validity, hosts []string) (Bundle, error) {
	t := newTemplate(Identity{a.Cluster, role, name}, v)
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if role == RoleNode {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		for _, host := range slices.Concat(hosts, []string{"localhost", "127.0.0.1", "::1"}) {
			if err := addHost(t, host); err != nil {
				return Bundle{}, err
			}
		}
	}
	c, err := a.sign(t, key)
	if err != nil {
		return Bundle{}, err
	}
	return Bundle{Chain: []*x509.Certificate{c}, Key: key, Authorities: []*x509.Certificate{a.Certificate}}, nil
}

// hostNameRegexp matches DNS names. The last label must not be a number, so that a mistyped IP
// address is not accepted as a name.
var hostNameRegexp = regexp.MustCompile(`^(\*\.)?([a-z0-9_-]{1,63}\.)*[0-9]*[a-z_-][a-z0-9_-]*$`)

// addHost adds a host name or IP address to the subject alternative names of a certificate
// template, unless it is already there. The input may also have a port or be a URL.
func addHost(t *x509.Certificate, given string) error {
	host := strings.ToLower(strings.TrimSpace(given))
	if u, err := url.Parse(host); err == nil && u.Host != "" {
		host = u.Hostname()
	} else if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	switch ip := net.ParseIP(host); {
	case ip.IsUnspecified() || ip == nil && !hostNameRegexp.MatchString(host):
		return fmt.Errorf("invalid address %q: use the host name or IP address at which clients reach the node", given)
	case ip != nil && !slices.ContainsFunc(t.IPAddresses, ip.Equal):
		t.IPAddresses = append(t.IPAddresses, ip)
	case ip == nil && !slices.Contains(t.DNSNames, host):
		t.DNSNames = append(t.DNSNames, host)
	}
	return nil
}

// newTemplate returns a certificate template that names id in its subject and its URI.
func newTemplate(id Identity, v Validity) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprintf("Cartwheel %s %.40s", id.Role, id.Name)}, URIs: []*url.URL{id.uri()},
		NotBefore: v.From, NotAfter: v.Until, BasicConstraintsValid: true,
	}
}

// sign returns a certificate for the public half of key, built from the template t and signed by
// the CA.
func (a *Authority) sign(t *x509.Certificate, key crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, t, a.Certificate, key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// newKey generates an ECDSA P-256 private key.
func newKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }
