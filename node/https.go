package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/base/certs"
	"cartwheel/internal/monitor/health"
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
		why := "the client rejected this node's certificate " + describeCertificate(own)
		if c := n.certs.HTTPCertificate(); c != nil {
			why += " or its HTTP certificate " + describeCertificate(c)
		}
		args = append(args, "why", why)
	}
	n.log.Warn("TLS handshake with a client failed", args...)
}

func describeCertificate(c *x509.Certificate) string {
	return fmt.Sprintf("(signed by %s, issued for [%s], valid from %s until %s)",
		c.Issuer.CommonName, strings.Join(certs.Hosts(c), ", "), certs.Date(c.NotBefore), certs.Date(c.NotAfter))
}

// certifiedFor reports whether one of the node's certificates has the name of a host.
func (n *Node) certifiedFor(host string) bool {
	if n.certs == nil {
		return false
	}
	own, _ := n.certs.Own()
	forHTTP := n.certs.HTTPCertificate()
	return own.VerifyHostname(host) == nil || forHTTP != nil && forHTTP.VerifyHostname(host) == nil
}

// reportedAuthorities bounds a report, since a company's ca.crt may be long. Further ones are left out.
const reportedAuthorities = 8

// tlsReport returns what the node says of its certificates, nil if it has none.
func (n *Node) tlsReport() *health.TLS {
	if n.certs == nil {
		return nil
	}
	own, authority := n.certs.Own()
	t := &health.TLS{
		Mode: string(n.certs.Mode()), Serial: certs.Serial(own), Expires: own.NotAfter, Issuer: own.Issuer.CommonName,
		ValidFrom: own.NotBefore, AuthorityValidFrom: authority.From, AuthorityExpires: authority.Until, ReloadError: n.reloads.files.String(),
	}
	if c := n.certs.HTTPCertificate(); c != nil {
		t.HTTPValidFrom, t.HTTPExpires = c.NotBefore, c.NotAfter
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

// warnOfExpiry logs that a certificate expires soon or has expired. It repeats a warning once a day, but logs a different
// warning immediately, because a certificate may be valid for less than a day. n.reloads.mu is held.
func (n *Node) warnOfExpiry(now time.Time) {
	findings := n.tlsReport().Expiry(n.cfg.Name, now)
	warning := fmt.Sprint(findings)
	if warning == n.reloads.warning && now.Sub(n.reloads.warned) < 24*time.Hour {
		return
	}
	n.reloads.warned, n.reloads.warning = now, warning
	for _, f := range findings {
		n.log.Warn(f.String())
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
	var t health.TLS
	if n.certs != nil {
		t = *n.tlsReport()
	}
	for kind, v := range map[string]certs.Validity{
		"node":      {From: t.ValidFrom, Until: t.Expires},
		"authority": {From: t.AuthorityValidFrom, Until: t.AuthorityExpires},
		"http":      {From: t.HTTPValidFrom, Until: t.HTTPExpires},
	} {
		labels, end, lifetime := map[string]string{"kind": kind}, math.Inf(1), math.Inf(1)
		if !v.Until.IsZero() {
			end, lifetime = float64(v.Until.Unix()), float64(v.Until.Unix()-v.From.Unix())
		}
		samples = append(samples, httpapi.Sample{
			Name: "certificate_expiry_timestamp_seconds", Labels: labels, Gauge: true, Value: end,
			Help: "Expiry time of the node's certificate, its CA certificate and its HTTP certificate, as a Unix timestamp.",
		}, httpapi.Sample{
			Name: "certificate_lifetime_seconds", Labels: labels, Gauge: true, Value: lifetime,
			Help: "Total validity period of the node's certificate, its CA certificate and its HTTP certificate.",
		})
	}
	return samples
}
