package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"cartwheel/client"
	"cartwheel/internal/certs"
	"cartwheel/internal/settings"
)

// tlsSentence says why a handshake failed, and what to do. It returns "" for other errors.
func tlsSentence(err error, now time.Time) string {
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return printable("the certificate of " + askedHost(err) + " " + certificateFault(e.Err, now))
	}
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "the node speaks plain HTTP: write http:// in place of https:// before its address"
	case errors.Is(err, client.ErrTLS):
		why := cause(err)
		if alert, ok := errors.AsType[*net.OpError](err); ok { // without the inner words of net/http
			why = askedHost(err) + ": " + alert.Error()
		}
		return fmt.Sprintf("the node refused the TLS connection (%s); --cert must be of the cluster's authority, and valid by the node's clock", why)
	}
	return ""
}

// speaksNoHTTP reports whether something took the connection and gave no HTTP answer, as the peer port of a node does.
func speaksNoHTTP(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || strings.Contains(err.Error(), "malformed HTTP")
}

// ownFault returns what is wrong with the client's own certificate for the node that asks for it, or "".
func ownFault(pair *tls.Certificate, asked *tls.CertificateRequestInfo, now time.Time) string {
	switch c := pair.Leaf; {
	case c == nil: // GODEBUG may have it so
	case now.Before(c.NotBefore) || now.After(c.NotAfter):
		return certificateFault(x509.CertificateInvalidError{Cert: c, Reason: x509.Expired}, now)
	case asked.SupportsCertificate(pair) != nil:
		return fmt.Sprintf("is signed by %q, which is not in the node's ca.crt", c.Issuer.CommonName)
	}
	return ""
}

// certificateFault names the authority, the names or the dates that are wrong.
func certificateFault(err error, now time.Time) string {
	if e, ok := errors.AsType[x509.UnknownAuthorityError](err); ok && e.Cert != nil {
		return fmt.Sprintf("is of an unknown authority (%s); name this cluster's ca.crt with --ca or %s", e.Cert.Issuer, settings.CAVariable)
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Sprintf("is for [%s], not for %s; use one of its names, or name all with \"cartwheel certs node --renew\"",
			strings.Join(certs.Hosts(e.Certificate), ", "), e.Host)
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		date := certs.Date
		whose := ""
		if e.Cert.IsCA {
			whose = "is of an authority that "
		}
		if now.Before(e.Cert.NotBefore) {
			return fmt.Sprintf("%sis not valid before %s, and it is %s here; check the clocks", whose, date(e.Cert.NotBefore), date(now))
		}
		return fmt.Sprintf("%sexpired on %s, and it is %s here; replace it", whose, date(e.Cert.NotAfter), date(now))
	}
	return fmt.Sprintf("cannot be trusted (%v); check --ca", err)
}

// askedHost returns the host and port of the request that failed.
func askedHost(err error) string {
	if u, ok := errors.AsType[*url.Error](err); ok {
		if target, err := url.Parse(u.URL); err == nil {
			return target.Host
		}
	}
	return "the node"
}

// deniedSentence says why a node does not let this client in, and what to do. It returns "" for other answers.
func deniedSentence(e *client.StatusError, message string) string {
	message = strings.TrimSuffix(message, "; ")
	switch {
	case e.Status == http.StatusUnauthorized:
		message, _, _ = strings.Cut(message, ": send Authorization") // that advice is for programs
		return fmt.Sprintf("not let in at %s: %s; give a token with --token-file or %s", e.Endpoint, message, settings.TokenVariable)
	case e.Status == http.StatusForbidden && message != http.StatusText(e.Status):
		return "not allowed: " + message
	case errors.Is(e, client.ErrTLSRequired):
		return e.Endpoint + " wants TLS: write https:// before its address, and name the cluster's ca.crt with --ca or " + settings.CAVariable
	case e.Status == http.StatusTooManyRequests:
		message, _, _ = strings.Cut(message, "; ") // its own advice
		return fmt.Sprintf("%s limits this client: %s; try again in %v", e.Endpoint, message, max(e.RetryAfter, time.Second))
	}
	return ""
}
