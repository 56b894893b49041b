package certs

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Role says whether a certificate belongs to a node, a client or the CA.
type Role string

// The roles, as they are spelled in a certificate's URI.
const (
	RoleNode      Role = "node"
	RoleClient    Role = "client"
	RoleAuthority Role = "authority"
)

// Identity identifies the holder of a certificate.
type Identity struct {
	Cluster string // cluster UUID; empty for a node that is identified by --peer-names
	Role    Role
	Name    string
}

const scheme = "cartwheel"

func (id Identity) String() string {
	if id.Cluster == "" {
		return fmt.Sprintf("%s %s", id.Role, id.Name)
	}
	return fmt.Sprintf("%s %s of cluster %s", id.Role, id.Name, id.Cluster)
}

// uri returns the identity as cartwheel://CLUSTER/ROLE/NAME.
func (id Identity) uri() *url.URL {
	return &url.URL{Scheme: scheme, Host: id.Cluster, Path: "/" + string(id.Role) + "/" + id.Name}
}

// IdentityOf parses the cartwheel:// URI of a certificate, and returns false if there is none. It
// does not verify the certificate.
func IdentityOf(c *x509.Certificate) (Identity, bool) {
	for _, u := range c.URIs {
		role, name, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
		if u.Scheme == scheme && u.Host != "" && name != "" {
			return Identity{strings.ToLower(u.Host), Role(role), name}, true
		}
	}
	return Identity{}, false
}

// Holder describes the holder of a certificate for use in a message. The result is short and
// printable even for an untrusted certificate.
func Holder(c *x509.Certificate) string {
	if id, ok := IdentityOf(c); ok && nameRegexp.MatchString(id.Name) && nameRegexp.MatchString(string(id.Role)) && nameRegexp.MatchString(id.Cluster) {
		return id.String()
	}
	if len(c.DNSNames) > 0 {
		return fmt.Sprintf("%.100q", c.DNSNames[0])
	}
	return fmt.Sprintf("%.100q", c.Subject.CommonName)
}

var (
	nameRegexp      = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)
	peerNamesRegexp = regexp.MustCompile(`^[A-Za-z0-9*_-]+(\.[A-Za-z0-9*_-]+)*$`)
)

// CheckPeerNames validates a pattern for --peer-names. The empty pattern is valid and matches
// nothing.
func CheckPeerNames(pattern string) error {
	if pattern != "" && !peerNamesRegexp.MatchString(pattern) {
		return fmt.Errorf("peer-names %q: use a host name with * as a wildcard, such as db-*.shop.example", pattern)
	}
	return nil
}

// matchPeerNames returns the host names that match a --peer-names pattern, in lower case. A star in
// the pattern matches within one label. A wildcard host name never matches, because it does not
// identify one node.
func matchPeerNames(hosts []string, pattern string) (matching []string) {
	labels := func(host string) string { return strings.ReplaceAll(strings.ToLower(host), ".", "/") }
	for _, host := range hosts {
		first, _, _ := strings.Cut(host, ".")
		if matched, err := path.Match(labels(pattern), labels(host)); err == nil && matched && nameRegexp.MatchString(first) {
			matching = append(matching, strings.ToLower(host))
		}
	}
	return matching
}

// Identifies reports whether a certificate was issued for the node with the given name. It does not
// verify the certificate. If the certificate has no cartwheel:// URI, the name must equal one of
// its host names that match --peer-names, or the leading labels of such a host name.
func (s *Store) Identifies(c *x509.Certificate, name string) bool {
	return identifiesNode(c, name, s.cfg.PeerNames)
}

// identifiesNode implements [Store.Identifies] for the --peer-names pattern peerNames.
func identifiesNode(c *x509.Certificate, name, peerNames string) bool {
	if id, ok := IdentityOf(c); ok {
		return id.Role == RoleNode && id.Name == name
	}
	return slices.ContainsFunc(matchPeerNames(c.DNSNames, peerNames), func(host string) bool {
		return strings.HasPrefix(host+".", strings.ToLower(name)+".")
	})
}

// Hosts returns the DNS names and IP addresses for which a certificate is valid.
func Hosts(c *x509.Certificate) []string {
	hosts := append([]string(nil), c.DNSNames...)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// Serial returns the serial number of a certificate as openssl prints it.
func Serial(c *x509.Certificate) string { return fmt.Sprintf("%X", c.SerialNumber.Bytes()) }
