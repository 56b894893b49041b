package httpapi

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

func (c *caller) enforced() bool { return c.policy != nil && c.policy.Mode == auth.Require }

// stranger reports whether the caller lacks a token where one is required.
func (c *caller) stranger() bool { return c.enforced() && c.token == nil }

// denial is why a request is not let in. Its texts never repeat what the client has sent, which may be a secret.
type denial struct {
	status int
	reason reason
	why    string // for the operator
	text   string // for the client
}

var (
	noToken = &denial{http.StatusUnauthorized, unauthenticated, "no token",
		"this node requires a token: send Authorization: Bearer TOKEN, " +
			"or use Basic authentication with the token's name as the user and the token as the password\n"}
	unknownToken = &denial{http.StatusUnauthorized, unauthenticated, "unknown token",
		"unknown token: it is mistyped, was removed, or has not been added to this node's tokens file yet\n"}
	wrongUser = &denial{http.StatusUnauthorized, unauthenticated, "wrong user",
		"with Basic authentication, the user name must be the name of the token\n"}
	malformedToken = &denial{http.StatusUnauthorized, unauthenticated, "malformed Authorization",
		"malformed Authorization header: send exactly one, either Bearer TOKEN or Basic with the token's name and the token\n"}
	unknownCertificate = &denial{http.StatusUnauthorized, unauthenticated, "certificate without a token",
		"the client certificate has no permissions, because this node has no token with the same name; create that token with \"cartwheel token add\"\n"}
	plainToken = &denial{http.StatusUpgradeRequired, unauthenticated, "token without TLS",
		"the credentials were sent over the network without TLS; use https, and replace the token if it could have been intercepted\n"}
	foreignPage = &denial{http.StatusForbidden, foreign, "foreign web page",
		"the request comes from a web page on another site, which is not allowed to use the browser's saved password or client certificate for this node\n"}
	notLocal = &denial{http.StatusForbidden, forbidden, "not from this machine",
		"this node does not require tokens, so it serves Go profiles (pprof) only to clients on the same machine\n"}
)

func (a *API) identify(r *http.Request) caller {
	p := a.cfg.Access.Policy()
	if p == nil {
		return caller{}
	}
	c := caller{policy: p}
	c.Address = address(r)
	if p.Mode == auth.Off {
		return c
	}
	if c.token, c.denial = a.credentials(p, r); c.token != nil {
		c.Name = c.token.Name
	}
	if len(r.Header["Authorization"]) > 0 && !private(r) {
		c.token, c.denial = nil, plainToken // the name stays: the operator must learn which token to replace
	}
	return c
}

// credentials finds the token of a request. The header wins over a certificate, which may be that of a proxy.
func (a *API) credentials(p *auth.Policy, r *http.Request) (*auth.Token, *denial) {
	values := r.Header["Authorization"]
	switch {
	case len(values) > 1:
		return nil, malformedToken
	case len(values) == 0 && a.cfg.Guard.CORSOrigin(r) != "" && a.cfg.Guard.Embedded(r):
		return nil, noToken // the browser's client certificate does not count
	case a.cfg.Guard.Embedded(r) && !strings.HasPrefix(strings.ToLower(header(r.Header, "Authorization")), "bearer "):
		return nil, foreignPage // a browser adds all other credentials by itself
	case len(values) == 1:
		return authorization(p, r, values[0])
	case r.TLS != nil && a.cfg.ClientName != nil:
		if name := a.cfg.ClientName(r.TLS); name != "" {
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
	first, _, _ := strings.Cut(header(r.Header, "X-Forwarded-Proto"), ",")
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
