package devcluster

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/server/ui"
	"cartwheel/internal/tools/chaos/control"
)

// The control of faults over HTTP: GET /chaos returns a control.State, and so does POST /chaos/OPERATION after it has
// done what a control.Request says. An error is {"error": "a sentence"}.

const (
	// maxRequest bounds the body of a request.
	maxRequest = 4 << 10
	// operationWithin bounds a whole operation: a node stops, and starts again.
	operationWithin = stopWithin + switchWithin + 5*time.Second
)

// serve serves the control until ctx ends.
func (c *cluster) serve(ctx context.Context, l net.Listener) error {
	srv := &http.Server{
		Handler: c.handler(l.Addr().String()), MaxHeaderBytes: 16 << 10,
		ReadTimeout: 10 * time.Second, IdleTimeout: time.Minute,
	}
	ended := make(chan error, 1)
	go func() { ended <- srv.Serve(l) }() // waited for below
	select {
	case <-ctx.Done():
		// Operations under way are bounded by themselves.
		limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), operationWithin)
		defer cancel()
		err := srv.Shutdown(limit)
		<-ended
		return err
	case err := <-ended:
		return err
	}
}

// handler serves the control at addr, the listener's. Beside it stands the page under /ui/, which outlives the nodes
// that it kills, and passes its other requests on to them.
func (c *cluster) handler(addr string) http.Handler {
	_, port, _ := net.SplitHostPort(addr) // of a listener: always well-formed
	hosts := []string{addr, net.JoinHostPort("localhost", port)}
	addresses := map[string]string{}
	for _, m := range c.members {
		addresses[m.name] = m.http
	}
	front := ui.NewFront(names(c.state()), addresses, c.trust)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		foreign := refuseForeign(r, hosts)
		own := r.URL.Path == "/" || r.URL.Path == "/chaos" || strings.HasPrefix(r.URL.Path, "/chaos/")
		switch {
		case foreign != nil:
			answer(w, nil, foreign)
		case r.URL.Path == "/" && ui.Wanted(r):
			http.Redirect(w, r, "ui/", http.StatusSeeOther)
		case !own:
			front.ServeHTTP(w, r)
		default:
			state, err := c.obey(w, r)
			answer(w, state, err)
		}
	})
}

// answer sends the state, or the error.
func answer(w http.ResponseWriter, state any, err error) {
	status := http.StatusOK
	if err != nil {
		status = http.StatusInternalServerError
		if r, ok := errors.AsType[*refusal](err); ok {
			status = r.status
		}
		state = map[string]string{"error": strings.ReplaceAll(err.Error(), "\n", "; ")}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Server", control.Server)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(state) // the client may be gone
}

// obey does what a request asks for and returns the state after it.
func (c *cluster) obey(w http.ResponseWriter, r *http.Request) (control.State, error) {
	operation, isOperation := strings.CutPrefix(r.URL.Path, "/chaos/")
	method := http.MethodPost
	if !isOperation {
		if r.URL.Path != "/chaos" {
			return control.State{}, refuse(http.StatusNotFound, "unknown path %s; see GET /chaos", r.URL.Path)
		}
		method = http.MethodGet
	}
	if r.Method != method {
		w.Header().Set("Allow", method)
		return control.State{}, refuse(http.StatusMethodNotAllowed, "use %s for %s", method, r.URL.Path)
	}
	if !isOperation {
		return c.state(), nil
	}
	request, err := readRequest(http.MaxBytesReader(w, r.Body, maxRequest))
	if err != nil {
		return control.State{}, err
	}
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-r.Context().Done(): // who asked has gone
		return control.State{}, r.Context().Err()
	}
	do := c.do
	if operation == "add" || operation == "remove" {
		do = c.resize
	} else if !c.allows(operation) {
		return control.State{}, refuse(http.StatusForbidden, `fault injection is disabled; start the cluster with "cartwheel dev --chaos"`)
	}
	if err := do(operation, request); err != nil {
		return control.State{}, err
	}
	return c.state(), nil
}

// allows reports whether the control accepts an operation other than add and remove. A cluster that has only a latency
// preset accepts no faults. It accepts start, because the other nodes would reject a node that was started by hand.
func (c *cluster) allows(operation string) bool {
	return c.breaks || c.emulated && (operation == "latency" || operation == "start")
}

// refuseForeign refuses what a browser sends for a page from elsewhere: it reaches loopback too.
func refuseForeign(r *http.Request, hosts []string) error {
	if !slices.Contains(hosts, r.Host) {
		return refuse(http.StatusForbidden, "request rejected: it is addressed to host %q, but this server is %s", r.Host, hosts[0])
	}
	for _, origin := range r.Header.Values("Origin") {
		if !slices.Contains(hosts, strings.TrimPrefix(origin, "http://")) {
			return refuse(http.StatusForbidden, "request rejected: it comes from a web page at another origin, %q", origin)
		}
	}
	if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return refuse(http.StatusForbidden, "request rejected: it comes from a web page at another origin")
	}
	return nil
}

// readRequest reads one JSON object; nothing at all is an empty one.
func readRequest(body io.Reader) (r control.Request, err error) {
	decoder := json.NewDecoder(body)
	decoder.DisallowUnknownFields()
	if err = decoder.Decode(&r); err == io.EOF {
		return r, nil
	}
	if err == nil && decoder.Decode(&struct{}{}) != io.EOF {
		err = errors.New("it contains more than one JSON value")
	}
	if err != nil {
		return r, refuse(http.StatusBadRequest, "invalid request body: %v", err)
	}
	return r, nil
}
