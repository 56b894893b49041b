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
	"cartwheel/internal/base/certs"
	"cartwheel/internal/cli/config"
)

// describeTLS says why a handshake failed, and what to do. It returns false for other errors.
func describeTLS(err error, now time.Time) (errorMessage, bool) {
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		fault, advice := certificateFault(e.Err, now)
		return errorMessage{problem: printable("the certificate of " + askedHost(err) + " " + fault), advice: advice}, true
	}
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return errorMessage{problem: "the node does not use TLS", advice: "use http:// instead of https:// in its address"}, true
	case errors.Is(err, client.ErrTLS):
		why := cause(err)
		if alert, ok := errors.AsType[*net.OpError](err); ok { // without the inner words of net/http
			why = askedHost(err) + ": " + alert.Error()
		}
		return errorMessage{
			problem: fmt.Sprintf("the node rejected the TLS connection (%s)", why),
			advice:  "--cert must be signed by the cluster's CA, and be valid according to the node's clock",
		}, true
	}
	return errorMessage{}, false
}

// speaksNoHTTP reports whether something took the connection and gave no HTTP answer, as the peer port of a node does.
func speaksNoHTTP(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || isMalformedHTTP(err)
}

// ownFault returns what is wrong with the client's own certificate for the node that asks for it, or "".
func ownFault(pair *tls.Certificate, asked *tls.CertificateRequestInfo, now time.Time) string {
	switch c := pair.Leaf; {
	case c == nil: // GODEBUG may have it so
	case now.Before(c.NotBefore) || now.After(c.NotAfter):
		fault, advice := certificateFault(x509.CertificateInvalidError{Cert: c, Reason: x509.Expired}, now)
		return fault + "; " + advice
	case asked.SupportsCertificate(pair) != nil:
		return fmt.Sprintf("is signed by the CA %q, which is not in the node's ca.crt", c.Issuer.CommonName)
	}
	return ""
}

// certificateFault says whether the CA, the host names or the dates of a certificate are wrong, and what to do.
func certificateFault(err error, now time.Time) (fault, advice string) {
	if e, ok := errors.AsType[x509.UnknownAuthorityError](err); ok && e.Cert != nil {
		return fmt.Sprintf("is signed by an unknown CA (%s)", e.Cert.Issuer), "pass this cluster's ca.crt with --ca or " + config.CAVariable
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Sprintf("is valid for [%s], but not for %s", strings.Join(certs.Hosts(e.Certificate), ", "), e.Host),
			`connect to one of those addresses, or reissue the certificate for all addresses with "cartwheel certs node --renew"`
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		date := certs.Date
		whose, renew := "", "renew the certificate"
		if e.Cert.IsCA {
			whose, renew = "is signed by a CA that ", "replace the CA"
		}
		if now.Before(e.Cert.NotBefore) {
			return fmt.Sprintf("%sis not valid before %s (this machine's time is %s)", whose, date(e.Cert.NotBefore), date(now)), "check the clocks"
		}
		return fmt.Sprintf("%sexpired on %s (this machine's time is %s)", whose, date(e.Cert.NotAfter), date(now)), renew
	}
	return fmt.Sprintf("cannot be verified (%v)", err), "check --ca"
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

// describeDenied says why a node denied access, and what to do. It returns false for other responses.
func describeDenied(e *client.StatusError, text string) (m errorMessage, ok bool) {
	switch {
	case errors.Is(e, client.ErrUnauthenticated):
		m.problem = fmt.Sprintf("authentication failed at %s: %s", e.Endpoint, text)
		m.advice = "pass a valid token with --token-file or " + config.TokenVariable
	case errors.Is(e, client.ErrForbidden) && text != http.StatusText(e.Status):
		m.problem = "permission denied: " + text
	case errors.Is(e, client.ErrTLSRequired):
		m.problem = e.Endpoint + " requires TLS"
		m.advice = "use https:// in its address, and pass the cluster's ca.crt with --ca or " + config.CAVariable
	case errors.Is(e, client.ErrRateLimited):
		m.problem = fmt.Sprintf("%s is rate limiting this client: %s", e.Endpoint, text)
		m.advice = fmt.Sprintf("try again in %v", max(e.RetryAfter, time.Second))
	default:
		return m, false
	}
	return m, true
}
