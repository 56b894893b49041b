package httpserver

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Guard refuses requests that a foreign web page makes through the browser of somebody who can reach the node. Requests
// of programs pass.
//
// A browser sends the requests of any page to any address. A page can use that in two ways:
//
//   - It sends a write. The browser does not show the page the answer, but the node would carry out the write. Such a
//     request names its origin, and is refused.
//   - It lets a domain of its own point to the node's address (DNS rebinding). Then the browser takes page and node for one
//     origin. Only the name in the request's Host is wrong. The guard checks that name if the node listens on a loopback
//     address. Other nodes have names that they cannot know.
type Guard struct {
	Loopback bool     // the node listens on a loopback address
	Names    []string // under which it is reached, beside localhost and all addresses
	Allowed  []string // the same, said by the operator; and pages of these hosts may write

	CORSOrigins []string // origins whose pages may read and write, as ParseOrigin returns them

	Certified func(host string) bool // reports the names of its present certificate; may be nil
}

// Check returns the status and the reason for refusing a request. The status is 0 if the request may pass.
func (g *Guard) Check(r *http.Request) (status int, why string) {
	if g.Loopback && !g.answersTo(r) {
		host := hostName(r.Host)
		return http.StatusMisdirectedRequest, fmt.Sprintf("the host name %.100q is not allowed, as a protection against DNS rebinding; "+
			"use 127.0.0.1 or localhost, or %s\n", host, allow(host))
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead || g.ownPage(r) || g.CORSOrigin(r) != "" {
		return 0, ""
	}
	page := origin(r)
	from, remedy := "another site", "use a client other than a browser, or a page served from this node's own host"
	if host := originHost(page); host != "" {
		from, remedy = fmt.Sprintf("%.100q", page), "to allow writes from that site, "+allow(hostName(host))+
			fmt.Sprintf("; if its pages call this node directly and not through a proxy, use --cors-origin %.100s instead", page)
	}
	return http.StatusForbidden, "cross-origin write rejected: the request comes from a web page on " + from + "; " + remedy + "\n"
}

// Embedded reports whether a foreign page loads the answer into itself, for example as a script. A link that somebody
// follows does not.
func (g *Guard) Embedded(r *http.Request) bool {
	site := r.Header["Sec-Fetch-Site"]
	if len(site) > 0 && (site[0] == "same-origin" || site[0] == "none") {
		return false
	}
	// Check lets a CORS origin submit a form, so its requests count as embedded even if they load a document.
	if g.CORSOrigin(r) == "" && (len(site) == 0 || r.Header.Get("Sec-Fetch-Dest") == "document") {
		return false
	}
	host := originHost(origin(r))
	return host == "" || !hasName(g.Allowed, hostName(host))
}

// allow tells how to let a host in. Nodes of "cartwheel dev" take the setting from the environment.
func allow(host string) string {
	return fmt.Sprintf("start the node with --allow-host %.100s (or set CARTWHEEL_ALLOW_HOST)", host)
}

// answersTo reports whether a node on a loopback address answers to the name in the request's Host.
//
// Headers that proxies add, such as X-Forwarded-Host, prove nothing: a page of the same origin can set them. But a page
// cannot speak HTTP/1.0, as nginx does to the nodes behind it, and it cannot leave out Accept-Language.
func (g *Guard) answersTo(r *http.Request) bool {
	host := hostName(r.Host)
	switch {
	case isAddress(host), host == "localhost", strings.HasSuffix(host, ".localhost"), hasName(g.Names, host), hasName(g.Allowed, host):
		return true
	case !r.ProtoAtLeast(1, 1), g.Certified != nil && g.Certified(host):
		return true
	}
	// The public DNS has no such names: another name of this machine, a name that a proxy gives its servers,
	// host.docker.internal. The local network's DNS may have them, so they are for programs only.
	private := !strings.Contains(host, ".") || strings.HasSuffix(host, ".internal") || strings.HasSuffix(host, ".local")
	return private && len(r.Header["Accept-Language"]) == 0
}

// ownPage reports whether a request that may write comes from no web page, or from one that may.
func (g *Guard) ownPage(r *http.Request) bool {
	if len(r.Header["Origin"]) == 0 && len(r.Header["Sec-Fetch-Site"]) == 0 {
		return true
	}
	var origins http.CrossOriginProtection
	if origins.Check(r) == nil {
		return true
	}
	host := originHost(origin(r))
	// A page cannot send this header to another origin: the browser would ask the node first, and no preflight response allows it.
	forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
	return host != "" && (host == forwarded || hasName(g.Allowed, hostName(host)))
}

// origin returns the origin of the page behind a request, as its browser names it. Several headers make no valid one.
func origin(r *http.Request) string { return strings.Join(r.Header["Origin"], ", ") }

// originHost returns host and port of an Origin, "" if it names none.
func originHost(origin string) string {
	if u, err := url.Parse(origin); err == nil {
		return u.Host
	}
	return ""
}

// hostName returns the host of a Host header in the form in which names are compared; IPv6 addresses keep their brackets.
func hostName(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 && !strings.HasSuffix(host, "]") {
		host = host[:i]
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// isAddress reports whether a host is an address and no name: it ends in a number, or has brackets. An empty host, as
// HTTP/1.0 allows, counts as one.
func isAddress(host string) bool {
	last := host[strings.LastIndexByte(host, '.')+1:]
	return host == "" || host[0] == '[' || last != "" && strings.Trim(last, "0123456789") == ""
}

func hasName(names []string, host string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(strings.TrimSuffix(name, "."), host) })
}
