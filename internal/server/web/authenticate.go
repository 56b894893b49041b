package web

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"cartwheel/internal/server/auth"
)

// caller is who has sent a request. It is zero if the node checks nothing.
type caller struct {
	auth.Client
	policy *auth.Policy
	token  *auth.Token // nil if the caller has proved nothing
	denial *denial     // why it has not; nil also if the mode is off

	observed bool // the request is counted as one that require would refuse
}

func (cl *caller) enforced() bool { return cl.policy != nil && cl.policy.Mode == auth.Require }

// stranger reports whether the caller lacks a token where one is required.
func (cl *caller) stranger() bool { return cl.enforced() && cl.token == nil }

// denial is why a request is not let in. Its texts never repeat what the client has sent, which may be a secret.
type denial struct {
	status int
	reason Reason
	why    string // for the operator
	text   string // for the client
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
		"malformed Authorization header: send exactly one, either Bearer TOKEN or Basic with the token's name and the token\n"}
	unknownCertificate = &denial{http.StatusUnauthorized, Unauthenticated, "certificate without a token",
		"the client certificate has no permissions, because this node has no token with the same name; create that token with \"cartwheel token add\"\n"}
	plainToken = &denial{http.StatusUpgradeRequired, Unauthenticated, "token without TLS",
		"the credentials were sent over the network without TLS; use https, and replace the token if it could have been intercepted\n"}
	foreignPage = &denial{http.StatusForbidden, ForeignOrigin, "foreign web page",
		"the request comes from a web page on another site, which is not allowed to use the browser's saved password or client certificate for this node\n"}
	notLocal = &denial{http.StatusForbidden, Forbidden, "not from this machine",
		"this node does not require tokens, so it serves Go profiles (pprof) only to clients on the same machine\n"}
)

func (rt *Router) identify(r *http.Request) caller {
	p := rt.cfg.Access.Policy()
	if p == nil {
		return caller{}
	}
	cl := caller{policy: p}
	cl.Address = address(r)
	if p.Mode == auth.Off {
		return cl
	}
	if cl.token, cl.denial = rt.credentials(p, r); cl.token != nil {
		cl.Name = cl.token.Name
	}
	if len(r.Header["Authorization"]) > 0 && !private(r) {
		cl.token, cl.denial = nil, plainToken // the name stays: the operator must learn which token to replace
	}
	return cl
}

// credentials finds the token of a request. The header wins over a certificate, which may be that of a proxy.
func (rt *Router) credentials(p *auth.Policy, r *http.Request) (*auth.Token, *denial) {
	values := r.Header["Authorization"]
	switch {
	case len(values) > 1:
		return nil, malformedToken
	case len(values) == 0 && rt.cfg.Guard.CORSOrigin(r) != "" && rt.cfg.Guard.Embedded(r):
		return nil, noToken // the browser's client certificate does not count
	case rt.cfg.Guard.Embedded(r) && !strings.HasPrefix(strings.ToLower(HeaderValue(r.Header, "Authorization")), "bearer "):
		return nil, foreignPage // a browser adds all other credentials by itself
	case len(values) == 1:
		return authorization(p, r, values[0])
	case r.TLS != nil && rt.cfg.ClientName != nil:
		if name := rt.cfg.ClientName(r.TLS); name != "" {
			return tokenOr(p.ByName(name), unknownCertificate)
		}
	}
	return nil, noToken
}

func authorization(p *auth.Policy, r *http.Request, value string) (*auth.Token, *denial) {
	if scheme, secret, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
		return tokenOr(p.BySecret(strings.TrimSpace(secret)), unknownToken)
	}
	user, secret, ok := r.BasicAuth()
	if !ok {
		return nil, malformedToken
	}
	t := p.BySecret(strings.TrimSpace(secret)) // "echo | base64" adds a newline
	if t != nil && t.Name != user {
		return nil, wrongUser
	}
	return tokenOr(t, unknownToken)
}

func tokenOr(t *auth.Token, otherwise *denial) (*auth.Token, *denial) {
	if t == nil {
		return nil, otherwise
	}
	return t, nil
}

// address is that of the connection. Anybody can write X-Forwarded-For.
func address(r *http.Request) string {
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		return host
	}
	return r.RemoteAddr
}

func loopback(r *http.Request) bool {
	ip, err := netip.ParseAddr(address(r))
	return err == nil && ip.IsLoopback()
}

// private reports whether a secret may come this way. The word of a proxy that has ended TLS is enough: a client that
// forges it gains nothing but leave to expose its own token.
func private(r *http.Request) bool {
	if r.TLS != nil || loopback(r) {
		return true
	}
	first, _, _ := strings.Cut(HeaderValue(r.Header, "X-Forwarded-Proto"), ",")
	return strings.EqualFold(strings.TrimSpace(first), "https")
}

// local reports whether a program on this machine has sent a request, and no proxy that shows itself. HTTP/1.0 is how nginx does.
func local(r *http.Request) bool {
	for _, name := range [...]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Proto", "X-Real-Ip"} {
		if len(r.Header[name]) > 0 {
			return false
		}
	}
	return loopback(r) && r.ProtoAtLeast(1, 1)
}

// IsAnonymous reports whether the node requires tokens and the caller has no valid one. Only the
// handlers of Public routes see such callers.
func (c *Context) IsAnonymous() bool { return c.caller.stranger() }
