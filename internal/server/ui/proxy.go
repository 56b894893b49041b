package ui

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"
)

const (
	// readyTimeout is the time limit of one readiness check.
	readyTimeout = 300 * time.Millisecond
	// readyValidFor is how long a successful readiness check is cached.
	readyValidFor = time.Second
)

// Proxy serves the console for a local cluster whose nodes may be down, and forwards all other
// requests to the nodes. A request below /via/NAME/ goes to the named node, and any other request
// goes to a node that is ready.
type Proxy struct {
	names        []string
	nodes        map[string]*url.URL
	reverseProxy *httputil.ReverseProxy

	mu        sync.Mutex // held during readiness checks, so that concurrent requests share the result
	readyURL  *url.URL   // the node that passed the last check, or nil
	checkedAt time.Time  // when that node passed the check
}

// NewProxy returns a Proxy for the given nodes. addresses maps each node's name to its host:port,
// and names is the order in which the nodes are tried. If tlsConfig is not nil, the proxy connects
// with https. The proxy has no token of its own, and forwards the browser's Authorization header.
func NewProxy(names []string, addresses map[string]string, tlsConfig *tls.Config) *Proxy {
	f := &Proxy{names: names, nodes: map[string]*url.URL{}}
	scheme, transport := "http", http.DefaultTransport
	if tlsConfig != nil {
		scheme, transport = "https", &http.Transport{TLSClientConfig: tlsConfig.Clone(), IdleConnTimeout: time.Minute}
	}
	for name, address := range addresses {
		f.nodes[name] = &url.URL{Scheme: scheme, Host: address}
	}
	f.reverseProxy = &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(p.In.Context().Value(targetKey{}).(*url.URL))
			// The caller of ServeHTTP has already checked the origin. The node would reject the
			// request as cross-origin, because the proxy has a different address.
			for _, name := range []string{"Origin", "Referer", "Sec-Fetch-Site", "Sec-Fetch-Mode", "Sec-Fetch-Dest"} {
				p.Out.Header.Del(name)
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}
	return f
}

// targetKey is the context key for the URL of the node to which a request is forwarded.
type targetKey struct{}

// ServeHTTP serves a file of the console, or forwards the request to a node. The caller must check
// the request's origin.
func (f *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/ui/front.json" { // tells the console that fault injection is available
		w.Header().Set("Content-Type", contentTypes[".json"])
		_, _ = io.WriteString(w, `{"chaos": true}`) // an error means that the browser has disconnected
		return
	}
	if Serve(w, r) {
		return
	}
	node, path := (*url.URL)(nil), r.URL.EscapedPath()
	if rest, via := strings.CutPrefix(path, "/via/"); via {
		var name string
		name, path, _ = strings.Cut(rest, "/")
		path = "/" + path
		if node = f.nodes[name]; node == nil {
			http.Error(w, "the local cluster has no node named "+name, http.StatusNotFound)
			return
		}
	} else if node = f.findReadyNode(r.Context()); node == nil {
		http.Error(w, "no node of the local cluster is ready to serve requests", http.StatusBadGateway)
		return
	}
	out := r.Clone(context.WithValue(r.Context(), targetKey{}, node))
	var err error
	if out.URL.Path, err = url.PathUnescape(path); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	out.URL.RawPath = path
	f.reverseProxy.ServeHTTP(w, out)
}

// findReadyNode returns the URL of a node that is ready to serve requests, or nil if there is none.
// It reuses a result for readyValidFor, and otherwise checks the nodes in turn, starting with the
// previous one.
func (f *Proxy) findReadyNode(ctx context.Context) *url.URL {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.readyURL != nil && time.Since(f.checkedAt) < readyValidFor {
		return f.readyURL
	}
	candidates := make([]*url.URL, 0, 1+len(f.names))
	if f.readyURL != nil {
		candidates = append(candidates, f.readyURL) // prefer the same node, so that the console's view stays consistent
	}
	for _, name := range f.names {
		candidates = append(candidates, f.nodes[name])
	}
	f.readyURL = nil
	for _, node := range candidates {
		if f.checkReady(ctx, node) == nil {
			f.readyURL, f.checkedAt = node, time.Now()
			break
		}
	}
	return f.readyURL
}

// checkReady returns nil if the node responds to GET /readyz with 200 within readyTimeout.
func (f *Proxy) checkReady(ctx context.Context, node *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, node.JoinPath("readyz").String(), nil)
	if err != nil {
		return err
	}
	resp, err := f.reverseProxy.Transport.RoundTrip(r)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}
