package certs

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"path"
	"regexp"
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

// nodeByHost returns the node that a company's certificate stands for: the first label of its host name that fits the
// pattern. A star stays within one label. A wildcard certificate names no node.
func nodeByHost(hosts []string, pattern string) (Identity, bool) {
	labels := func(host string) string { return strings.ReplaceAll(strings.ToLower(host), ".", "/") }
	for _, host := range hosts {
		name, _, _ := strings.Cut(strings.ToLower(host), ".")
		if fits, err := path.Match(labels(pattern), labels(host)); err == nil && fits && names.MatchString(name) {
			return Identity{Role: RoleNode, Name: name}, true
		}
	}
	return Identity{}, false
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
