package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/certs"
	"cartwheel/internal/verdict"
)

// offerTLS lets the clients' port follow the certificates and the mode.
func (n *Node) offerTLS() {
	n.listener.HandshakeFailed = n.handshakeFailed
	if n.certs == nil {
		return
	}
	n.listener.TLS = func() (*tls.Config, bool) {
		mode := n.certs.Mode()
		if mode == certs.Plain {
			return nil, false
		}
		return n.certs.HTTPTLS(), mode == certs.Require
	}
}

func (n *Node) handshakeFailed(client net.Addr, err error) {
	args := []any{"client", client.String(), "err", err, "total", n.listener.Failed()}
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(bad.UnverifiedCertificates) > 0 {
		args = append(args, "certificate", certs.Holder(bad.UnverifiedCertificates[0]))
	}
	// A client's alert does not say what it dislikes, so the line has all that it may have looked at.
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate") {
		own, _ := n.certs.Own()
		args = append(args, "why", fmt.Sprintf("the client rejected this node's certificate (signed by %s, "+
			"issued for [%s], valid from %s until %s)",
			own.Issuer.CommonName, strings.Join(certs.Hosts(own), ", "), certs.Date(own.NotBefore), certs.Date(own.NotAfter)))
	}
	n.log.Warn("TLS handshake with a client failed", args...)
}

// certifiedFor reports whether the node's certificate has the name of a host.
func (n *Node) certifiedFor(host string) bool {
	if n.certs == nil {
		return false
	}
	own, _ := n.certs.Own()
	return own.VerifyHostname(host) == nil
}

// reportedAuthorities bounds a report, since a company's ca.crt may be long. Further ones are left out.
const reportedAuthorities = 8

// tlsReport returns what the node says of its certificates, nil if it has none.
func (n *Node) tlsReport() *verdict.TLS {
	if n.certs == nil {
		return nil
	}
	own, authorityExpires := n.certs.Own()
	t := &verdict.TLS{
		Mode: string(n.certs.Mode()), Serial: certs.Serial(own), Expires: own.NotAfter, Issuer: own.Issuer.CommonName,
		AuthorityExpires: authorityExpires, ReloadError: n.reloads.files.String(),
	}
	all := n.certs.Authorities()
	for _, a := range all[:min(len(all), reportedAuthorities)] {
		t.Trusts = append(t.Trusts, a.Subject.CommonName)
	}
	if n.certs.Mode() == certs.Prefer {
		t.PlainClients = n.listener.PlainClients()
	}
	return t
}

// warnOfExpiry logs once a day that a certificate ends soon. n.reloads.mu is held.
func (n *Node) warnOfExpiry(now time.Time) {
	if now.Sub(n.reloads.warned) < 24*time.Hour {
		return
	}
	for _, f := range n.tlsReport().Expiry(n.cfg.Name, now) {
		n.log.Warn(f.String())
		n.reloads.warned = now
	}
}

// tlsSamples are the metrics of TLS for clients. Without certificates the expiry is +Inf, so that no alert fires.
func (n *Node) tlsSamples() []httpapi.Sample {
	samples := []httpapi.Sample{
		{Name: "certificate_reload_failing", Help: "1 if the node rejected its new certificate files and still " +
			"uses the previous certificates, otherwise 0.",
			Gauge: true, Value: map[bool]float64{true: 1}[n.reloads.files.String() != ""]},
		{Name: "plain_connections_total", Help: "Client connections that did not use TLS although the node offers it.",
			Value: float64(n.listener.Plain())},
		{Name: "http_handshakes_failed_total", Help: "Failed TLS handshakes with clients.", Value: float64(n.listener.Failed())},
	}
	ends := map[string]float64{"node": math.Inf(1), "authority": math.Inf(1)}
	if n.certs != nil {
		own, authorityExpires := n.certs.Own()
		ends["node"], ends["authority"] = float64(own.NotAfter.Unix()), float64(authorityExpires.Unix())
	}
	for kind, end := range ends {
		samples = append(samples, httpapi.Sample{
			Name: "certificate_expiry_timestamp_seconds", Help: "Expiry time of the node's certificate and of " +
				"its CA certificate, as a Unix timestamp.",
			Labels: map[string]string{"kind": kind}, Gauge: true, Value: end,
		})
	}
	return samples
}
