package web

import "net/http"

// NewStartingRouter returns the router of a node whose store is not open yet. It serves /livez, and responds to all other
// requests with 503 and the result of progress.
func NewStartingRouter(cfg Config, progress func() string) *Router {
	rt := NewRouter(cfg)
	rt.Add(Route{Method: http.MethodGet, Path: "/livez", Op: OpService, Permission: Public, Source: FromNode,
		Handler: func(c *Context, _ *http.Request) *Error {
			c.Text(http.StatusOK, "OK\n")
			return nil
		}})
	rt.mux.NotFoundHandler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := w.(*Context)
		c.exceedsConnLimit(r) // This closes a spare connection. The response is a 503 in either case.
		c.SendError(NotReadyBecause("it is starting (" + progress() + "); wait until /readyz returns 200\n").WithCode("starting"))
	})
	return rt
}
