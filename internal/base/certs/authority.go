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

// How long certificates last by default.
const (
	AuthorityDays = 3650
	HolderDays    = 730
)

// Validity is the time in which a certificate counts.
type Validity struct{ From, Until time.Time }

// Days returns a validity of so many days from now. It begins an hour ago, for clocks that are a little behind.
func Days(days int) Validity {
	now := time.Now()
	return Validity{now.Add(-time.Hour), now.AddDate(0, 0, days)}
}

// Authority signs the certificates of one cluster.
type Authority struct {
	Cluster     string
	Certificate *x509.Certificate
	key         crypto.Signer
}

// NewAuthority makes an authority for the cluster with this uuid.
func NewAuthority(cluster string, v Validity) (*Authority, error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	// The name tells two authorities of one cluster apart.
	t := template(Identity{cluster, RoleAuthority, strings.ToLower(rand.Text()[:8])}, v)
	t.IsCA, t.MaxPathLenZero, t.KeyUsage = true, true, x509.KeyUsageCertSign
	a := &Authority{Cluster: cluster, Certificate: t, key: key}
	if a.Certificate, err = a.sign(t, key); err != nil {
		return nil, err
	}
	return a, nil
}

// Issue makes a key and a certificate. That of a node is good for hosts, and for its own machine's loopback.
func (a *Authority) Issue(role Role, name string, v Validity, hosts ...string) (Bundle, error) {
	key, err := newKey()
	if err != nil {
		return Bundle{}, err
	}
	return a.certify(key, role, name, v, hosts)
}

func (a *Authority) certify(key crypto.Signer, role Role, name string, v Validity, hosts []string) (Bundle, error) {
	t := template(Identity{a.Cluster, role, name}, v)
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

// hostNames end in a label that is no number, so that a mistyped address is not taken for a name.
var hostNames = regexp.MustCompile(`^(\*\.)?([a-z0-9_-]{1,63}\.)*[0-9]*[a-z_-][a-z0-9_-]*$`)

// addHost takes a name or an address as people have it at hand: also with a port, or as a URL.
func addHost(t *x509.Certificate, given string) error {
	host := strings.ToLower(strings.TrimSpace(given))
	if u, err := url.Parse(host); err == nil && u.Host != "" {
		host = u.Hostname()
	} else if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	switch ip := net.ParseIP(host); {
	case ip.IsUnspecified() || ip == nil && !hostNames.MatchString(host):
		return fmt.Errorf("invalid address %q: use the host name or IP address at which clients reach the node", given)
	case ip != nil && !slices.ContainsFunc(t.IPAddresses, ip.Equal):
		t.IPAddresses = append(t.IPAddresses, ip)
	case ip == nil && !slices.Contains(t.DNSNames, host):
		t.DNSNames = append(t.DNSNames, host)
	}
	return nil
}

func template(id Identity, v Validity) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprintf("Cartwheel %s %.40s", id.Role, id.Name)}, URIs: []*url.URL{id.uri()},
		NotBefore: v.From, NotAfter: v.Until, BasicConstraintsValid: true,
	}
}

func (a *Authority) sign(t *x509.Certificate, key crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, t, a.Certificate, key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

func newKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }
