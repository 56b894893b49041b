package httpserver

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Guard rejects requests that a foreign web page makes through the browser of a user who can reach
// the node. It does not affect clients other than browsers.
//
// A browser lets any page send requests to any address, which allows two attacks:
//
//   - Cross-site request forgery: the page sends a write. The browser hides the response from the
//     page, but the node would perform the write. Such a request carries its origin, so the guard
//     can reject it.
//   - DNS rebinding: the attacker points their own domain at the node's address, so the browser
//     treats the page and the node as the same origin. Only the Host header reveals the attack. The
//     guard checks that header if the node listens on a loopback address. Other nodes cannot know
//     all the names under which programs reach them, so they check only browsers, and only while
//     no token protects the data.
type Guard struct {
	Loopback bool     // whether the node listens on a loopback address
	Names    []string // the node's host names; localhost and IP addresses are always accepted
	Allowed  []string // further host names from --allow-host; pages from these hosts may also write

	CORSOrigins []string // origins whose pages may read and write, in the form of ParseOrigin

	// Certified reports whether the node's current certificate is valid for a host. It may be nil.
	Certified func(host string) bool
	// RequiresTokens reports whether the node currently requires tokens. Nil means that it does not.
	RequiresTokens func() bool
}

// Check returns the HTTP status and the reason with which a request must be rejected: 421 for a
// host name that the node does not accept, or 403 for a cross-origin write. The status is 0
// if the request is allowed.
func (g *Guard) Check(r *http.Request) (status int, reason string) {
	if g.checksHost(r) && !g.acceptsHost(r) {
		host := hostName(r.Host)
		return http.StatusMisdirectedRequest, fmt.Sprintf("the host name %.100q is not allowed, as a protection against DNS rebinding; "+
			"use 127.0.0.1 or localhost, or %s\n", host, allowHostAdvice(host))
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead || g.isWriteOriginAllowed(r) || g.CORSOrigin(r) != "" {
		return 0, ""
	}
	page := requestOrigin(r)
	from, remedy := "another site", "use a client other than a browser, or a page served from this node's own host"
	if host := originHost(page); host != "" {
		from, remedy = fmt.Sprintf("%.100q", page), "to allow writes from that site, "+allowHostAdvice(hostName(host))+
			fmt.Sprintf("; if its pages call this node directly and not through a proxy, use --cors-origin %.100s instead", page)
	}
	return http.StatusForbidden, "cross-origin write rejected: the request comes from a web page on " + from + "; " + remedy + "\n"
}

// Embedded reports whether a page of another site is loading the response as a subresource, such as
// a script. It returns false if the user follows a link, or if the page's host is in g.Allowed.
func (g *Guard) Embedded(r *http.Request) bool {
	site := r.Header["Sec-Fetch-Site"]
	if len(site) > 0 && (site[0] == "same-origin" || site[0] == "none") {
		return false
	}
	// Check lets a CORS origin submit a form, so its requests count as embedded even if they load a document.
	if g.CORSOrigin(r) == "" && (len(site) == 0 || r.Header.Get("Sec-Fetch-Dest") == "document") {
		return false
	}
	host := originHost(requestOrigin(r))
	return host == "" || !containsHost(g.Allowed, hostName(host))
}

// allowHostAdvice returns the part of an error message that explains how to allow a host. It
// mentions the environment variable because the nodes of "cartwheel dev" read the setting from
// there.
func allowHostAdvice(host string) string {
	return fmt.Sprintf("start the node with --allow-host %.100s (or set CARTWHEEL_ALLOW_HOST)", host)
}

// checksHost reports whether the request's Host header must be one that the node knows.
func (g *Guard) checksHost(r *http.Request) bool {
	if g.Loopback {
		return true
	}
	if !mayComeFromBrowser(r) {
		return false
	}
	return g.RequiresTokens == nil || !g.RequiresTokens()
}

// mayComeFromBrowser reports whether the request has Accept-Language, which a page cannot omit. The fetch of Node.js sends that
// header too, but also sends Sec-Fetch-Mode without Sec-Fetch-Site, which neither a browser nor a page can do.
func mayComeFromBrowser(r *http.Request) bool {
	if len(r.Header["Accept-Language"]) == 0 {
		return false
	}

	isFromNodeJS := len(r.Header["Sec-Fetch-Mode"]) > 0 && len(r.Header["Sec-Fetch-Site"]) == 0
	return !isFromNodeJS
}

// acceptsHost reports whether the node accepts the request's Host header.
//
// Proxy headers such as X-Forwarded-Host prove nothing, because a same-origin page can set them.
// However, a page cannot use HTTP/1.0, as nginx does for its upstream servers, and cannot omit
// Accept-Language.
func (g *Guard) acceptsHost(r *http.Request) bool {
	host := hostName(r.Host)
	switch {
	case isIPAddress(host), host == "localhost", strings.HasSuffix(host, ".localhost"), containsHost(g.Names, host), containsHost(g.Allowed, host):
		return true
	case !r.ProtoAtLeast(1, 1), g.Certified != nil && g.Certified(host):
		return true
	}
	// Public DNS has no such names. Examples are another name of this machine, a proxy's name for
	// its upstream servers, and host.docker.internal. The local network's DNS may have them, so
	// browsers must not use them.
	private := !strings.Contains(host, ".") || strings.HasSuffix(host, ".internal") || strings.HasSuffix(host, ".local")
	return private && len(r.Header["Accept-Language"]) == 0
}

// isWriteOriginAllowed reports whether a request comes from a client that is not a browser, from a
// page of the node's own origin, or from a page of an allowed host.
func (g *Guard) isWriteOriginAllowed(r *http.Request) bool {
	if len(r.Header["Origin"]) == 0 && len(r.Header["Sec-Fetch-Site"]) == 0 {
		return true
	}
	var origins http.CrossOriginProtection
	if origins.Check(r) == nil {
		return true
	}
	host := originHost(requestOrigin(r))
	// A page cannot forge this header across origins. The browser would send a preflight request
	// first, and no preflight response allows the header.
	forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
	return host != "" && (host == forwarded || containsHost(g.Allowed, hostName(host)))
}

// requestOrigin returns the request's Origin header. It joins multiple headers, which results in an
// invalid origin.
func requestOrigin(r *http.Request) string { return strings.Join(r.Header["Origin"], ", ") }

// originHost returns the host and port of an origin, or "" if it has none.
func originHost(origin string) string {
	if u, err := url.Parse(origin); err == nil {
		return u.Host
	}
	return ""
}

// hostName normalizes a Host header for comparisons. It removes the port and a trailing dot, and
// converts to lower case. IPv6 addresses keep their brackets.
func hostName(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 && !strings.HasSuffix(host, "]") {
		host = host[:i]
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// isIPAddress reports whether a host is an IP address and not a name, which means that it ends in a
// number or has brackets. An empty host, which HTTP/1.0 allows, counts as an address.
func isIPAddress(host string) bool {
	last := host[strings.LastIndexByte(host, '.')+1:]
	return host == "" || host[0] == '[' || last != "" && strings.Trim(last, "0123456789") == ""
}

// containsHost reports whether host is one of names, ignoring case and a trailing dot in the names.
func containsHost(names []string, host string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(strings.TrimSuffix(name, "."), host) })
}
