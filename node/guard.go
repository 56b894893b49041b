package node

import (
	"net"

	"cartwheel/internal/server/httpserver"
)

// guard returns the names at which clients reach the node, for the check of requests from web pages.
func (n *Node) guard() httpserver.Guard {
	host, _, _ := net.SplitHostPort(n.listener.Addr().String())
	own, _, _ := net.SplitHostPort(n.cfg.HTTP)
	ip := net.ParseIP(host)
	var origins []string
	for _, text := range n.cfg.CORSOrigins {
		origin, _ := httpserver.ParseOrigin(text) // Validate has checked it
		origins = append(origins, origin)
	}
	return httpserver.Guard{
		Loopback: ip != nil && ip.IsLoopback(), Names: []string{own, n.cfg.Advertise}, Allowed: n.cfg.AllowHost,
		CORSOrigins: origins, Certified: n.tls.HasCertificateFor,
	}
}
