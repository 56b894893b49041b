package errmsg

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
	"cartwheel/internal/cli/output"
)

// describeTLS says why a handshake failed, and what to do. It returns false for other errors.
func describeTLS(err error, now time.Time) (Message, bool) {
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		fault, advice := CertificateFault(e.Err, now)
		return Message{Problem: output.Printable("the certificate of " + requestHost(err) + " " + fault), Advice: advice}, true
	}
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return Message{Problem: "the node does not use TLS", Advice: "use http:// instead of https:// in its address"}, true
	case errors.Is(err, client.ErrTLS):
		why := Cause(err)
		if alert, ok := errors.AsType[*net.OpError](err); ok { // omits the wrapping text of net/http
			why = requestHost(err) + ": " + alert.Error()
		}
		return Message{
			Problem: fmt.Sprintf("the node rejected the TLS connection (%s)", why),
			Advice:  "--cert must be signed by the cluster's CA, and be valid according to the node's clock",
		}, true
	}
	return Message{}, false
}

// isNonHTTPResponse reports whether the server accepted the connection but did not respond with
// HTTP, as the peer port of a node does.
func isNonHTTPResponse(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || isMalformedHTTP(err)
}

// CertificateFault explains the verification error err: whether the CA, the host names or the dates
// of a certificate are wrong, and what to do. fault continues a sentence that starts with "the
// certificate".
func CertificateFault(err error, now time.Time) (fault, advice string) {
	if e, ok := errors.AsType[x509.UnknownAuthorityError](err); ok && e.Cert != nil {
		return fmt.Sprintf("is signed by an unknown CA (%s)", e.Cert.Issuer), "pass this cluster's ca.crt with --ca or " + config.CAVariable
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Sprintf("is valid for [%s], but not for %s", strings.Join(certs.Hosts(e.Certificate), ", "), e.Host),
			`connect to one of those addresses, or run "cartwheel certs node NAME ADDR... --renew" with both the old and the new addresses`
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		date := certs.Date
		subject, renew := "", "renew the certificate"
		if e.Cert.IsCA {
			subject, renew = "is signed by a CA that ", "replace the CA"
		}
		if now.Before(e.Cert.NotBefore) {
			return fmt.Sprintf("%sis not valid before %s (this machine's time is %s)", subject, date(e.Cert.NotBefore), date(now)), "check the clocks"
		}
		return fmt.Sprintf("%sexpired on %s (this machine's time is %s)", subject, date(e.Cert.NotAfter), date(now)), renew
	}
	return fmt.Sprintf("cannot be verified (%v)", err), "check --ca"
}

// requestHost returns the host and port of the request that failed.
func requestHost(err error) string {
	if u, ok := errors.AsType[*url.Error](err); ok {
		if target, err := url.Parse(u.URL); err == nil {
			return target.Host
		}
	}
	return "the node"
}

// describeDenied says why a node denied access or rate-limited the client, and what to do. text is
// the node's message. It returns false for other responses.
func describeDenied(e *client.StatusError, text string) (m Message, ok bool) {
	switch {
	case errors.Is(e, client.ErrUnauthenticated):
		m.Problem = fmt.Sprintf("authentication failed at %s: %s", e.Endpoint, text)
		m.Advice = "pass a valid token with --token-file or " + config.TokenVariable
	case errors.Is(e, client.ErrForbidden) && text != http.StatusText(e.Status):
		m.Problem = "permission denied: " + text
	case errors.Is(e, client.ErrTLSRequired):
		m.Problem = e.Endpoint + " requires TLS"
		m.Advice = "use https:// in its address, and pass the cluster's ca.crt with --ca or " + config.CAVariable
	case errors.Is(e, client.ErrRateLimited):
		m.Problem = fmt.Sprintf("%s is rate limiting this client: %s", e.Endpoint, text)
		m.Advice = fmt.Sprintf("try again in %v", max(e.RetryAfter, time.Second))
	default:
		return m, false
	}
	return m, true
}
