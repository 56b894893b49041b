package tlsmanager

import (
	"math"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/metric"
	"cartwheel/internal/monitor/health"
)

// maxReportedCAs bounds the size of a report, because a company's ca.crt may list many CAs.
const maxReportedCAs = 8

// Report describes the certificates for the health check. It returns nil if the node has none.
func (m *Manager) Report() *health.TLS {
	if m.store == nil {
		return nil
	}
	nodeCert, authority := m.store.NodeCertificate()
	t := &health.TLS{
		Mode: string(m.store.Mode()), Serial: certs.Serial(nodeCert), Expires: nodeCert.NotAfter, Issuer: nodeCert.Issuer.CommonName,
		ValidFrom: nodeCert.NotBefore, AuthorityValidFrom: authority.From, AuthorityExpires: authority.Until, ReloadError: m.reloadErr.String(),
	}
	if c := m.store.HTTPCertificate(); c != nil {
		t.HTTPValidFrom, t.HTTPExpires = c.NotBefore, c.NotAfter
	}
	all := m.store.Authorities()
	for _, a := range all[:min(len(all), maxReportedCAs)] {
		t.Trusts = append(t.Trusts, a.Subject.CommonName)
	}
	if m.store.Mode() == certs.Prefer {
		t.PlainClients = m.listener.PlaintextClients()
	}
	return t
}

// Metrics returns the metrics of the certificates and of TLS on the client port. A certificate that
// does not exist expires at +Inf, so that no alert fires for it.
func (m *Manager) Metrics() []metric.Sample {
	samples := []metric.Sample{
		{Name: "certificate_reload_failing", Help: "1 if the node rejected its new certificate files and still " +
			"uses the previous certificates, otherwise 0.",
			Gauge: true, Value: metric.Bool(m.reloadErr.String() != "")},
		{Name: "plain_connections_total", Help: "Client connections that did not use TLS although the node offers it.",
			Value: float64(m.listener.PlaintextConns())},
		{Name: "http_handshakes_failed_total", Help: "Failed TLS handshakes with clients.", Value: float64(m.listener.FailedHandshakes())},
	}
	var t health.TLS
	if m.store != nil {
		t = *m.Report()
	}
	for kind, v := range map[string]certs.Validity{
		"node":      {From: t.ValidFrom, Until: t.Expires},
		"authority": {From: t.AuthorityValidFrom, Until: t.AuthorityExpires},
		"http":      {From: t.HTTPValidFrom, Until: t.HTTPExpires},
	} {
		labels, expiry, lifetime := map[string]string{"kind": kind}, math.Inf(1), math.Inf(1)
		if !v.Until.IsZero() {
			expiry, lifetime = float64(v.Until.Unix()), float64(v.Until.Unix()-v.From.Unix())
		}
		samples = append(samples, metric.Sample{
			Name: "certificate_expiry_timestamp_seconds", Labels: labels, Gauge: true, Value: expiry,
			Help: "Expiry time of the node's certificate, its CA certificate and its HTTP certificate, as a Unix timestamp.",
		}, metric.Sample{
			Name: "certificate_lifetime_seconds", Labels: labels, Gauge: true, Value: lifetime,
			Help: "Total validity period of the node's certificate, its CA certificate and its HTTP certificate.",
		})
	}
	return samples
}
