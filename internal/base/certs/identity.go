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

// Role is what the holder of a certificate is to its cluster.
type Role string

// The roles, as they stand in certificates.
const (
	RoleNode      Role = "node"
	RoleClient    Role = "client"
	RoleAuthority Role = "authority"
)

// Identity is the holder of a certificate.
type Identity struct {
	Cluster string // uuid; empty for a node that is known by --peer-names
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

func (id Identity) uri() *url.URL {
	return &url.URL{Scheme: scheme, Host: id.Cluster, Path: "/" + string(id.Role) + "/" + id.Name}
}

// IdentityOf returns the holder that a certificate names by a cartwheel:// URI. It does not verify the certificate.
func IdentityOf(c *x509.Certificate) (Identity, bool) {
	for _, u := range c.URIs {
		role, name, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
		if u.Scheme == scheme && u.Host != "" && name != "" {
			return Identity{strings.ToLower(u.Host), Role(role), name}, true
		}
	}
	return Identity{}, false
}

// Holder names the holder of any certificate for a message. The text is short and printable, also that of a stranger.
func Holder(c *x509.Certificate) string {
	if id, ok := IdentityOf(c); ok && names.MatchString(id.Name) && names.MatchString(string(id.Role)) && names.MatchString(id.Cluster) {
		return id.String()
	}
	if len(c.DNSNames) > 0 {
		return fmt.Sprintf("%.100q", c.DNSNames[0])
	}
	return fmt.Sprintf("%.100q", c.Subject.CommonName)
}

var (
	names    = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)
	patterns = regexp.MustCompile(`^[A-Za-z0-9*_-]+(\.[A-Za-z0-9*_-]+)*$`)
)

// CheckPeerNames reports what is wrong with a pattern of --peer-names. The empty one matches nothing.
func CheckPeerNames(pattern string) error {
	if pattern != "" && !patterns.MatchString(pattern) {
		return fmt.Errorf("peer-names %q: use a host name with * as a wildcard, such as db-*.shop.example", pattern)
	}
	return nil
}

// nodeHosts returns the host names that match a pattern of --peer-names, in lower case. A star in the pattern stays within
// one label. A wildcard certificate names no node.
func nodeHosts(hosts []string, pattern string) (matching []string) {
	labels := func(host string) string { return strings.ReplaceAll(strings.ToLower(host), ".", "/") }
	for _, host := range hosts {
		first, _, _ := strings.Cut(host, ".")
		if fits, err := path.Match(labels(pattern), labels(host)); err == nil && fits && names.MatchString(first) {
			matching = append(matching, strings.ToLower(host))
		}
	}
	return matching
}

// Identifies reports whether a certificate was issued for the node with this name. It does not verify the certificate.
// Without a cartwheel:// name, the node's name must be a host name that matches --peer-names, or its first labels.
func (s *Store) Identifies(c *x509.Certificate, name string) bool {
	return identifies(c, name, s.cfg.PeerNames)
}

func identifies(c *x509.Certificate, name, peerNames string) bool {
	if id, ok := IdentityOf(c); ok {
		return id.Role == RoleNode && id.Name == name
	}
	return slices.ContainsFunc(nodeHosts(c.DNSNames, peerNames), func(host string) bool {
		return strings.HasPrefix(host+".", strings.ToLower(name)+".")
	})
}

// Hosts returns the names and addresses under which clients accept a certificate.
func Hosts(c *x509.Certificate) []string {
	hosts := append([]string(nil), c.DNSNames...)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// Serial returns the serial number of a certificate as openssl prints it.
func Serial(c *x509.Certificate) string { return fmt.Sprintf("%X", c.SerialNumber.Bytes()) }
