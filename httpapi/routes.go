package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/gorilla/mux"

	"cartwheel/internal/server/httpserver"
	"cartwheel/ring"
)

// handler answers a request, or returns why it does not.
type handler func(*exchange, *http.Request) *failure

// action is what a resource does for one method.
type action struct {
	op    op
	need  right
	serve handler
	query *queryRules // nil if the query is not checked
}

// resource is a path with what can be done there. It is an http.Handler that chooses the action by the method.
type resource struct {
	api     *API
	actions map[string]action
	allow   string // the methods, for the header
}

// methods is the order in which Allow names them.
var methods = [...]string{http.MethodHead, http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete}

// routes are all resources, and the router that finds them. The router sees the path as it was sent and
// cleans nothing, so a segment may hold any escaped byte; canonical has dropped empty segments before.
type routes struct {
	api       *API
	router    *mux.Router
	resources map[string]*resource // by path
}

func newRoutes(a *API) *routes {
	r := &routes{api: a, router: mux.NewRouter().UseEncodedPath().SkipClean(true), resources: map[string]*resource{}}
	r.router.NotFoundHandler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.(*exchange).absent(r) })
	return r
}

// add makes a path answer to a method; several groups may do so for one path. A segment in braces stands for
// any one that is not empty: see pathKey. GET also answers HEAD.
func (r *routes) add(method, path string, op op, need right, serve handler) {
	s := r.resources[path]
	if s == nil {
		s = &resource{api: r.api, actions: map[string]action{}}
		r.resources[path] = s
		if strings.Contains(path, "{") {
			r.router.MatcherFunc(newTemplate(path).matcher).Handler(s)
		} else {
			r.router.Handle(path, s)
		}
	}
	s.actions[method] = action{op, need, serve, queryRulesOf(method, path, op)}
	if method == http.MethodGet {
		s.actions[http.MethodHead] = s.actions[method]
	}
	var allowed []string
	for _, m := range methods {
		if _, ok := s.actions[m]; ok {
			allowed = append(allowed, m)
		}
	}
	s.allow = strings.Join(allowed, ", ")
}

// addTyped is add for a path that is also there below each bucket type.
func (r *routes) addTyped(method, path string, op op, need right, serve handler) {
	r.add(method, path, op, need, serve)
	r.add(method, "/types/{type}"+path, op, need, serve)
}

// serve finds the resource of a request. The router's own ServeHTTP would copy the request twice to hand on
// what it found.
func (r *routes) serve(x *exchange, request *http.Request) {
	if r.router.Match(request, &x.match) {
		x.match.Handler.ServeHTTP(x, request)
	}
}

// ServeHTTP is called with the exchange as ResponseWriter.
func (s *resource) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := w.(*exchange)
	act, ok := s.actions[r.Method]
	x.op = act.op
	x.checkQuery(act.query, r.URL.RawQuery)
	x.warnWeakIfMatch(r.Header)
	if f := s.api.guard(r); f != nil {
		x.refuseFor(x.hasKey(), f)
		return
	}
	if !ok {
		s.refuseMethod(x, r)
		return
	}
	if x.crowdedOut(r) {
		x.refuse(later(overloaded, httpserver.Crowded))
		return
	}
	object := x.op == opGet || x.op == opPut || x.op == opDelete
	if f := x.admit(act.need, r); f != nil {
		x.refuseFor(object, f)
		return
	}
	if act.need.audited() && x.caller.policy != nil {
		defer x.audit(r)
	}
	// RFC 9110, section 14.5: a server that ignored this header would store a part of a value as the whole.
	if (r.Method == http.MethodPut || r.Method == http.MethodPost) && len(r.Header["Content-Range"]) > 0 {
		x.refuseFor(object, bad(badHeader, "partial writes are not supported; send the whole value without a Content-Range header"))
		return
	}
	// A client may close its half of the connection after it has sent a write. The write goes on, and is answered.
	httpserver.Finish(r, x.op == opPut || x.op == opDelete || x.op == opBatch)
	if f := act.serve(x, r); f != nil {
		x.refuseFor(object, f)
	}
}

// refuseMethod answers a method that the resource does not have.
func (s *resource) refuseMethod(x *exchange, r *http.Request) {
	if !known(r.Method) {
		x.refuseFor(x.hasKey(), &failure{status: http.StatusNotImplemented, text: fmt.Sprintf("the HTTP method "+
			"%.32s is not supported\n", r.Method)})
		return
	}
	// Below a bucket type that does not exist nothing does. Not everybody may learn which do.
	if key, f := pathKey(x); f == nil && key.Type != ring.DefaultType {
		if f = cmp.Or(x.admit(readType, r), s.api.checkType(key)); f != nil {
			x.refuse(f)
			return
		}
	}
	x.Header()["Allow"] = []string{s.allow}
	text := "the method " + r.Method + " is not allowed for this resource\n"
	if r.Method == http.MethodOptions && header(r.Header, "Access-Control-Request-Method") != "" {
		text += "To allow requests from a web page, add its origin to the node's --cors-origin.\n"
	}
	x.refuseFor(x.hasKey(), &failure{status: http.StatusMethodNotAllowed, text: text})
}

// hasKey reports whether the path is that of an object.
func (x *exchange) hasKey() bool {
	_, ok := x.match.Vars["key"]
	return ok
}

// known reports whether a method is one of HTTP itself. Others are 501 everywhere.
func known(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete,
		http.MethodOptions, http.MethodTrace, http.MethodConnect:
		return true
	}
	return false
}

// guard refuses a request that a web page is behind, or may be.
func (a *API) guard(r *http.Request) *failure {
	if status, why := a.cfg.Guard.Check(r); status != 0 {
		return refusal(status, foreign, why)
	}
	return nil
}

// crowdedOut reports whether a request is not served as all connections for data are taken. What is asked about
// the node itself is answered on a spare one, which is closed then.
func (x *exchange) crowdedOut(r *http.Request) bool {
	if !httpserver.Spare(r) {
		return false
	}
	x.Header()["Connection"] = []string{"close"}
	return x.op != opService && x.op != opCluster
}
