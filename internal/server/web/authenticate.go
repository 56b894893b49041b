package web

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"cartwheel/internal/server/auth"
)

// caller identifies the sender of a request. It is the zero value if the node checks neither tokens
// nor rate limits.
type caller struct {
	auth.Client
	policy *auth.Policy
	token  *auth.Token // nil if the caller is not authenticated
	denial *denial     // why token is nil; also nil if authentication is off

	observed bool // the request has already been logged in observe mode
}

// isEnforced reports whether the node rejects requests that lack a permission, rather than only
// logging them.
func (cl *caller) isEnforced() bool { return cl.policy != nil && cl.policy.Mode == auth.Require }

// isAnonymous reports whether the node requires a token and the caller has no valid one.
func (cl *caller) isAnonymous() bool { return cl.isEnforced() && cl.token == nil }

// denial describes why a request is rejected. Its texts never quote the client's input, because the
// input may contain a secret.
type denial struct {
	status    int
	reason    Reason
	logReason string // for the audit log
	text      string // for the response
}

var (
	noToken = &denial{http.StatusUnauthorized, Unauthenticated, "no token",
		"this node requires a token: send Authorization: Bearer TOKEN, " +
			"or use Basic authentication with the token's name as the user and the token as the password\n"}
	unknownToken = &denial{http.StatusUnauthorized, Unauthenticated, "unknown token",
		"unknown token: it is mistyped, was removed, or has not been added to this node's tokens file yet\n"}
	wrongUser = &denial{http.StatusUnauthorized, Unauthenticated, "wrong user",
		"with Basic authentication, the user name must be the name of the token\n"}
	malformedToken = &denial{http.StatusUnauthorized, Unauthenticated, "malformed Authorization",
		"malformed Authorization header: send the header only once, as Bearer TOKEN or as Basic authentication with the token's name as the user and the token as the password\n"}
	unknownCertificate = &denial{http.StatusUnauthorized, Unauthenticated, "certificate without a token",
		"the client certificate has no permissions, because this node has no token with the same name as the certificate; create that token with \"cartwheel token add\"\n"}
	plainToken = &denial{http.StatusUpgradeRequired, Unauthenticated, "token without TLS",
		"the credentials were sent over the network without TLS; use https, and replace the token if it could have been intercepted\n"}
	foreignPage = &denial{http.StatusForbidden, ForeignOrigin, "foreign web page",
		"the request comes from a web page on another site, which is not allowed to use the browser's saved password or client certificate for this node\n"}
	notLocal = &denial{http.StatusForbidden, Forbidden, "not from this machine",
		"this node does not require tokens, so it serves Go profiles (pprof) only to clients on the same machine\n"}
)

// identifyCaller authenticates the sender of a request under the current policy. A token that was
// sent over an insecure channel counts as invalid. identifyCaller rejects nothing: a failure is
// recorded in the result, and admitRequest decides whether the failure matters.
func (rt *Router) identifyCaller(r *http.Request) caller {
	p := rt.cfg.Access.Policy()
	if p == nil {
		return caller{}
	}
	cl := caller{policy: p}
	cl.Address = remoteHost(r)
	if p.Mode == auth.Off {
		return cl
	}
	if cl.token, cl.denial = rt.findToken(p, r); cl.token != nil {
		cl.Name = cl.token.Name
	}
	if len(r.Header["Authorization"]) > 0 && !isSecureChannel(r) {
		// The name is kept, because the operator needs to know which token was exposed.
		cl.token, cl.denial = nil, plainToken
	}
	return cl
}

// findToken returns the token that a request presents, or why it presents no valid one. The
// Authorization header takes precedence over a client certificate, because the certificate may
// belong to a proxy. A request that a page of another site has made can authenticate only with a
// bearer token.
func (rt *Router) findToken(p *auth.Policy, r *http.Request) (*auth.Token, *denial) {
	values := r.Header["Authorization"]
	switch {
	case len(values) > 1:
		return nil, malformedToken
	case len(values) == 0 && rt.cfg.Guard.CORSOrigin(r) != "" && rt.cfg.Guard.Embedded(r):
		return nil, noToken // A browser's client certificate does not authenticate a CORS request.
	case rt.cfg.Guard.Embedded(r) && !strings.HasPrefix(strings.ToLower(HeaderValue(r.Header, "Authorization")), "bearer "):
		return nil, foreignPage // A browser adds any credential except a bearer token automatically.
	case len(values) == 1:
		return tokenFromHeader(p, r, values[0])
	case r.TLS != nil && rt.cfg.ClientName != nil:
		if name := rt.cfg.ClientName(r.TLS); name != "" {
			return tokenOr(p.ByName(name), unknownCertificate)
		}
	}
	return nil, noToken
}

// tokenFromHeader looks up the token in the value of a Bearer or Basic Authorization header.
func tokenFromHeader(p *auth.Policy, r *http.Request, value string) (*auth.Token, *denial) {
	if scheme, secret, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
		return tokenOr(p.BySecret(strings.TrimSpace(secret)), unknownToken)
	}
	user, secret, ok := r.BasicAuth()
	if !ok {
		return nil, malformedToken
	}
	t := p.BySecret(strings.TrimSpace(secret)) // "echo | base64" appends a newline to the secret.
	if t != nil && t.Name != user {
		return nil, wrongUser
	}
	return tokenOr(t, unknownToken)
}

// tokenOr returns t, or the given denial if t is nil.
func tokenOr(t *auth.Token, otherwise *denial) (*auth.Token, *denial) {
	if t == nil {
		return nil, otherwise
	}
	return t, nil
}

// remoteHost returns the address of the connection without its port. It ignores X-Forwarded-For,
// which any client can forge.
func remoteHost(r *http.Request) string {
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		return host
	}
	return r.RemoteAddr
}

func isFromLoopback(r *http.Request) bool {
	ip, err := netip.ParseAddr(remoteHost(r))
	return err == nil && ip.IsLoopback()
}

// isSecureChannel reports whether a request may carry a secret, because it uses TLS or the loopback
// interface. X-Forwarded-Proto from a proxy that terminates TLS is trusted, since a client that
// forges the header only exposes its own token.
func isSecureChannel(r *http.Request) bool {
	if r.TLS != nil || isFromLoopback(r) {
		return true
	}
	first, _, _ := strings.Cut(HeaderValue(r.Header, "X-Forwarded-Proto"), ",")
	return strings.EqualFold(strings.TrimSpace(first), "https")
}

// isDirectLocal reports whether a request comes from this machine and shows no sign of a proxy.
// HTTP/1.0 counts as such a sign, because nginx uses it by default.
func isDirectLocal(r *http.Request) bool {
	for _, name := range [...]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"} {
		if len(r.Header[name]) > 0 {
			return false
		}
	}
	return isFromLoopback(r) && r.ProtoAtLeast(1, 1)
}

// IsAnonymous reports whether the node requires tokens and the caller has no valid one. Only the
// handlers of Public routes see such callers.
func (c *Context) IsAnonymous() bool { return c.caller.isAnonymous() }
