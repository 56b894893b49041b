// Package tlsmanager manages the certificates of a running node. Its [Manager] applies them to the
// client port, reloads them, warns before they expire, and reports their state. Package certs reads
// and verifies the files.
package tlsmanager

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/logdedup"
	"cartwheel/internal/base/userfile"
	"cartwheel/internal/server/httpserver"
)

// Manager manages the certificates of one node. Calls of Reload must not overlap, and the other
// methods are safe for concurrent use once Attach has returned.
type Manager struct {
	store     *certs.Store // nil if the node has no certificates
	nodeName  string
	log       *slog.Logger
	listener  *httpserver.Listener
	reloadErr logdedup.LastError

	lastWarning   string // the expiry warning that was logged last
	lastWarningAt time.Time
}

// Open loads the certificates. If cfg.Dir is empty, it returns a manager for a node without TLS.
func Open(cfg certs.Config, log *slog.Logger) (*Manager, error) {
	m := &Manager{nodeName: cfg.Name, log: log}
	if cfg.Dir == "" {
		return m, nil
	}
	var err error
	if m.store, err = certs.Open(cfg); err != nil {
		return nil, fmt.Errorf("cannot load the certificates: %w", err)
	}
	m.logCertificates()
	return m, nil
}

// Store returns the certificates, or nil if the node has none.
func (m *Manager) Store() *certs.Store { return m.store }

// Attach makes the client port use the current certificates and TLS mode, and log failed
// handshakes. It must be called once, before the listener accepts connections.
func (m *Manager) Attach(listener *httpserver.Listener) {
	m.listener = listener
	listener.HandshakeFailed = m.logFailedHandshake
	if m.store == nil {
		return
	}
	listener.TLS = func() (*tls.Config, bool) {
		mode := m.store.Mode()
		if mode == certs.Plain {
			return nil, false
		}
		return m.store.HTTPTLS(), mode == certs.Require
	}
}

// Reload switches to the given mode and reads the certificate files again. If the files are
// invalid, the previous certificates stay in use, and Reload logs and returns the error. If the
// mode or the certificates have changed and TLS is required, Reload closes all plaintext client
// connections. It also warns of certificates that expire soon. It does nothing on a node without
// certificates.
func (m *Manager) Reload(mode certs.Mode) error {
	if m.store == nil {
		return nil
	}
	renewed, err := m.store.Reload()
	// A stale mount comes first, because it would explain a key that does not match its certificate.
	err = cmp.Or(userfile.CheckCurrent(m.store.Files()...), err)
	if m.recordReload(err) {
		m.log.Error("rejected the new certificates; the node keeps using the previous ones", "err", err)
	}
	if switched := m.store.SetMode(mode); switched || renewed {
		if m.store.Mode() == certs.Require {
			m.listener.ClosePlaintextConns()
		}
		m.logCertificates()
	}
	m.warnOfExpiry(time.Now())
	return err
}

// recordReload stores the result of a reload, and reports whether it is a new error.
func (m *Manager) recordReload(err error) (isNew bool) {
	if r, ok := errors.AsType[*certs.Refusal](err); ok && r.Reason == certs.ReasonDate {
		// The full text contains the current time, so it would count as a new error every minute.
		return m.reloadErr.RecordWithKey(err, r.Fault)
	}
	return m.reloadErr.Record(err)
}

// warnOfExpiry logs that a certificate expires soon or has expired. It repeats a warning once a day,
// but logs a different warning immediately, because a certificate may be valid for less than a day.
func (m *Manager) warnOfExpiry(now time.Time) {
	findings := m.Report().Expiry(m.nodeName, now)
	warning := fmt.Sprint(findings)
	if warning == m.lastWarning && now.Sub(m.lastWarningAt) < 24*time.Hour {
		return
	}
	m.lastWarningAt, m.lastWarning = now, warning
	for _, f := range findings {
		m.log.Warn(f.String())
	}
}

// HasCertificateFor reports whether the node certificate or the HTTP certificate is valid for a host.
func (m *Manager) HasCertificateFor(host string) bool {
	if m.store == nil {
		return false
	}
	nodeCert, _ := m.store.NodeCertificate()
	httpCert := m.store.HTTPCertificate()
	return nodeCert.VerifyHostname(host) == nil || httpCert != nil && httpCert.VerifyHostname(host) == nil
}

// logCertificates logs the certificates in use, and a warning if the TLS mode is prefer.
func (m *Manager) logCertificates() {
	nodeCert, _ := m.store.NodeCertificate()
	m.log.Info("certificates loaded", "tls", m.store.Mode(), "serial", certs.Serial(nodeCert), "expires", certs.Date(nodeCert.NotAfter),
		"authorities", len(m.store.Authorities()))
	if c := m.store.HTTPCertificate(); c != nil {
		m.log.Info("HTTP certificate loaded", "serial", certs.Serial(c), "expires", certs.Date(c.NotAfter))
	}
	if m.store.Mode() == certs.Prefer {
		m.log.Warn(`--tls prefer still accepts connections without TLS; switch to --tls require once "cartwheel ` +
			`status" shows no such connections`)
	}
}

func (m *Manager) logFailedHandshake(client net.Addr, err error) {
	args := []any{"client", client.String(), "err", err, "total", m.listener.FailedHandshakes()}
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(bad.UnverifiedCertificates) > 0 {
		args = append(args, "certificate", certs.Holder(bad.UnverifiedCertificates[0]))
	}
	// The client's alert does not name the problem, so log everything that the client may have checked.
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate") {
		nodeCert, _ := m.store.NodeCertificate()
		reason := "the client rejected this node's certificate " + describeCertificate(nodeCert)
		if c := m.store.HTTPCertificate(); c != nil {
			reason += " or its HTTP certificate " + describeCertificate(c)
		}
		args = append(args, "why", reason)
	}
	m.log.Warn("TLS handshake with a client failed", args...)
}

// describeCertificate formats the issuer, hosts and validity period of c for a log message.
func describeCertificate(c *x509.Certificate) string {
	return fmt.Sprintf("(signed by %s, issued for [%s], valid from %s until %s)",
		c.Issuer.CommonName, strings.Join(certs.Hosts(c), ", "), certs.Date(c.NotBefore), certs.Date(c.NotAfter))
}
