package node

import (
	"net"

	"cartwheel/internal/server/httpserver"
)

// browserGuard returns the check that rejects requests from untrusted web pages. It knows the host
// names by which clients may reach the node.
func (n *Node) browserGuard() httpserver.Guard {
	host, _, _ := net.SplitHostPort(n.listener.Addr().String())
	configuredHost, _, _ := net.SplitHostPort(n.cfg.HTTP)
	ip := net.ParseIP(host)
	var origins []string
	for _, text := range n.cfg.CORSOrigins {
		origin, _ := httpserver.ParseOrigin(text) // Validate has already checked the origin.
		origins = append(origins, origin)
	}
	return httpserver.Guard{
		Loopback: ip != nil && ip.IsLoopback(), Names: []string{configuredHost, n.cfg.Advertise}, Allowed: n.cfg.AllowHost,
		CORSOrigins: origins, Certified: n.tls.HasCertificateFor,
	}
}
