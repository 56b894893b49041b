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

// This file serves the controller's HTTP API. GET /chaos returns a control.State. POST
// /chaos/OPERATION executes a control.Request and returns the new state. An error response is
// {"error": "message"}.

const (
	// maxRequestBytes limits the body of a request.
	maxRequestBytes = 4 << 10
	// operationTimeout is the time for the longest operation, in which a node stops and starts
	// again.
	operationTimeout = stopTimeout + setLinksTimeout + 5*time.Second
)

// serveControl serves the controller's API until ctx is done.
func (c *cluster) serveControl(ctx context.Context, l net.Listener) error {
	srv := &http.Server{
		Handler: c.controlHandler(l.Addr().String()), MaxHeaderBytes: 16 << 10,
		ReadTimeout: 10 * time.Second, IdleTimeout: time.Minute,
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(l) }() // waited for below
	select {
	case <-ctx.Done():
		// Let operations in flight finish, because each has its own timeout.
		limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), operationTimeout)
		defer cancel()
		err := srv.Shutdown(limit)
		<-served
		return err
	case err := <-served:
		return err
	}
}

// controlHandler returns the handler for the controller, whose listener is at addr. It rejects
// requests from other origins. It also serves the web console under /ui/, so that the console
// survives the nodes that it kills. Other requests are proxied to the nodes.
func (c *cluster) controlHandler(addr string) http.Handler {
	_, port, _ := net.SplitHostPort(addr) // a listener's address is always valid
	hosts := []string{addr, net.JoinHostPort("localhost", port)}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		originErr := checkSameOrigin(r, hosts)
		isControlPath := r.URL.Path == "/" || r.URL.Path == "/chaos" || strings.HasPrefix(r.URL.Path, "/chaos/")
		switch {
		case originErr != nil:
			writeResponse(w, nil, originErr)
		case r.URL.Path == "/" && ui.IsBrowserNavigation(r):
			http.Redirect(w, r, "ui/", http.StatusSeeOther)
		case !isControlPath:
			c.consoleProxy().ServeHTTP(w, r)
		default:
			state, err := c.handleControlRequest(w, r)
			writeResponse(w, state, err)
		}
	})
}

// consoleProxy returns the web console's proxy for the current members.
func (c *cluster) consoleProxy() *ui.Proxy {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.proxy != nil {
		return c.proxy
	}

	var names []string
	addresses := map[string]string{}
	for _, m := range c.members {
		names = append(names, m.name)
		addresses[m.name] = m.http
	}
	c.proxy = ui.NewProxy(names, addresses, c.tlsConfig)
	return c.proxy
}

// writeResponse writes state as JSON, or the error if err is not nil.
func writeResponse(w http.ResponseWriter, state any, err error) {
	status := http.StatusOK
	if err != nil {
		status = http.StatusInternalServerError
		if r, ok := errors.AsType[*requestError](err); ok {
			status = r.status
		}
		state = map[string]string{"error": strings.ReplaceAll(err.Error(), "\n", "; ")}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Server", control.ServerHeader)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(state) // the client may have disconnected
}

// handleControlRequest executes a request to /chaos or /chaos/OPERATION, and returns the resulting
// state for the caller to write. An operation waits for earlier operations, and is rejected with
// status 403 if allowsOperation forbids it.
func (c *cluster) handleControlRequest(w http.ResponseWriter, r *http.Request) (control.State, error) {
	operation, isOperation := strings.CutPrefix(r.URL.Path, "/chaos/")
	method := http.MethodPost
	if !isOperation {
		if r.URL.Path != "/chaos" {
			return control.State{}, rejectf(http.StatusNotFound, "unknown path %s; see GET /chaos", r.URL.Path)
		}
		method = http.MethodGet
	}
	if r.Method != method {
		w.Header().Set("Allow", method)
		return control.State{}, rejectf(http.StatusMethodNotAllowed, "use %s for %s", method, r.URL.Path)
	}
	if !isOperation {
		return c.state(), nil
	}
	request, err := readRequest(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	if err != nil {
		return control.State{}, err
	}
	select {
	case c.opSem <- struct{}{}:
		defer func() { <-c.opSem }()
	case <-r.Context().Done(): // the client has disconnected
		return control.State{}, r.Context().Err()
	}
	do := c.applyOperation
	if operation == "add" || operation == "remove" {
		do = c.addOrRemoveNode
	} else if !c.allowsOperation(operation) {
		return control.State{}, rejectf(http.StatusForbidden, `fault injection is disabled; start the cluster with "cartwheel dev --chaos"`)
	}
	if err := do(operation, request); err != nil {
		return control.State{}, err
	}
	return c.state(), nil
}

// allowsOperation reports whether the controller accepts an operation other than add and remove. A
// cluster that has only a latency preset accepts no faults. It accepts start, because the other
// nodes would reject a node that was started by hand.
func (c *cluster) allowsOperation(operation string) bool {
	return c.faultsEnabled || c.emulated && (operation == "latency" || operation == "start")
}

// checkSameOrigin rejects requests for other host names and requests from web pages of other
// origins. Without this check, any page could make a browser send requests to the controller on
// loopback.
func checkSameOrigin(r *http.Request, hosts []string) error {
	if !slices.Contains(hosts, r.Host) {
		return rejectf(http.StatusForbidden, "request rejected: it is addressed to host %q, but this server is %s", r.Host, hosts[0])
	}
	for _, origin := range r.Header.Values("Origin") {
		if !slices.Contains(hosts, strings.TrimPrefix(origin, "http://")) {
			return rejectf(http.StatusForbidden, "request rejected: it comes from a web page at another origin, %q", origin)
		}
	}
	if site := r.Header.Get("Sec-Fetch-Site"); (site == "cross-site" || site == "same-site") && !opensConsole(r) {
		return rejectf(http.StatusForbidden, "request rejected: it comes from a web page at another origin")
	}
	return nil
}

// opensConsole reports whether r follows a link to the web console, such as the link to the Lab in a node's console. The response
// is a static page, which the linking page can neither read nor frame.
func opensConsole(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == "/ui/" && r.Header.Get("Sec-Fetch-Dest") == "document"
}

// readRequest decodes exactly one JSON object. An empty body counts as an empty object.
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
		return r, rejectf(http.StatusBadRequest, "invalid request body: %v", err)
	}
	return r, nil
}
