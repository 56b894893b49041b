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
	// signWithin is how long a node may take to show that it lives.
	signWithin = 300 * time.Millisecond
	// signLasts is for how long that is believed.
	signLasts = time.Second
)

// Front serves the page for a cluster whose nodes come and go, and passes all other requests on to them: below
// /via/NAME/ to that node, else to one that lives.
type Front struct {
	names []string
	nodes map[string]*url.URL
	proxy *httputil.ReverseProxy

	mu    sync.Mutex // held while nodes are asked for a sign of life: others want the same answer
	node  *url.URL   // that lives
	since time.Time  // as of then
}

// NewFront returns a front for the nodes at these addresses, HOST:PORT by name. The names say in which order
// they are tried. With trust it speaks https to them. It has no token of its own: it passes on that of the page.
func NewFront(names []string, addresses map[string]string, trust *tls.Config) *Front {
	f := &Front{names: names, nodes: map[string]*url.URL{}}
	scheme, transport := "http", http.DefaultTransport
	if trust != nil {
		scheme, transport = "https", &http.Transport{TLSClientConfig: trust.Clone(), IdleConnTimeout: time.Minute}
	}
	for name, address := range addresses {
		f.nodes[name] = &url.URL{Scheme: scheme, Host: address}
	}
	f.proxy = &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(p.In.Context().Value(target{}).(*url.URL))
			// Whether the page may ask was judged before; a node would take it for a foreign one.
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

// target is the key of a request's node in its context.
type target struct{}

// ServeHTTP answers for the page and its requests. Whether they may come is for the caller to judge.
func (f *Front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/ui/front.json" { // by which the page knows that there is something to break things with
		w.Header().Set("Content-Type", types[".json"])
		_, _ = io.WriteString(w, `{"chaos": true}`) // a browser that has gone wants no answer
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
	} else if node = f.live(r.Context()); node == nil {
		http.Error(w, "no node of the local cluster is ready to serve requests", http.StatusBadGateway)
		return
	}
	out := r.Clone(context.WithValue(r.Context(), target{}, node))
	var err error
	if out.URL.Path, err = url.PathUnescape(path); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	out.URL.RawPath = path
	f.proxy.ServeHTTP(w, out)
}

// live returns a node that answers, nil if none does.
func (f *Front) live(ctx context.Context) *url.URL {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.node != nil && time.Since(f.since) < signLasts {
		return f.node
	}
	candidates := make([]*url.URL, 0, 1+len(f.names))
	if f.node != nil {
		candidates = append(candidates, f.node) // the page would rather go on with the same one
	}
	for _, name := range f.names {
		candidates = append(candidates, f.nodes[name])
	}
	f.node = nil
	for _, node := range candidates {
		if f.answers(ctx, node) == nil {
			f.node, f.since = node, time.Now()
			break
		}
	}
	return f.node
}

func (f *Front) answers(ctx context.Context, node *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, signWithin)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, node.JoinPath("readyz").String(), nil)
	if err != nil {
		return err
	}
	answer, err := f.proxy.Transport.RoundTrip(r)
	if err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK {
		err = errors.New(answer.Status)
	}
	return errors.Join(err, answer.Body.Close())
}
