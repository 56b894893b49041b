package clustertest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/server/admission"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/web"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/node"
)

const serverAddress = "server:80"

// server is the HTTP stack of a node with one slot, and with handlers that no node has.
type server struct {
	*httpserver.Server
	env            *nodetest.Env
	control        *admission.Controller
	wasInterrupted atomic.Bool
}

// handlers are registered as writes for PUT, and as lists for GET.
var handlers = map[string]web.Handler{
	"/report": func(c *web.Context, r *http.Request) *web.Error {
		if _, err := web.ReadBody(c, r, 1<<20); err != nil {
			return c.BodyError(err)
		}
		hasLeft := sender.HasLeft(sender.Of(r.Context()))
		c.Text(http.StatusOK, fmt.Sprintf("left=%v delayed=%v", hasLeft, sender.DelayOf(r.Context()).MayBeLate))
		return nil
	},
	"/panic": func(*web.Context, *http.Request) *web.Error { panic("planned") },
	"/abort": func(c *web.Context, _ *http.Request) *web.Error {
		if err := c.SendChunk([]byte("start")); err == nil {
			c.Abort(http.StatusServiceUnavailable)
		}
		return nil
	},
}

func startServer(env *nodetest.Env, httpPath func(*node.Config)) *server {
	s := &server{env: env}
	s.control = admission.New(admission.Config{MaxRunning: 1, RoundTrip: func() time.Duration { return 0 }})
	router := web.NewRouter(web.Config{Admission: s.control, WasInterrupted: s.wasInterrupted.Load})
	for path, handler := range handlers {
		router.Add(web.Route{Method: "PUT", Path: path, Handler: handler, Op: web.OpPut, Permission: web.Public})
		router.Add(web.Route{Method: "GET", Path: path, Handler: handler, Op: web.OpList, Permission: web.Public, Scans: true})
	}

	socket, err := env.Net.Host("server").Listen(serverAddress)
	nodetest.Must(env.T, err)
	listener := httpserver.NewListener(socket, 0)
	tlsConfig := selfSigned(env)
	listener.TLS = func() (*tls.Config, bool) { return tlsConfig, false }

	var cfg node.Config
	httpPath(&cfg)
	s.Server = httpserver.New(router, httpserver.Config{DisableFastPath: cfg.NoLeanHTTP})
	rawhttp.Serve(env.T, s, listener)
	return s
}

func selfSigned(env *nodetest.Env) *tls.Config {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	nodetest.Must(env.T, err)
	template := new(x509.Certificate)
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	nodetest.Must(env.T, err)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: private}}}
}

func (s *server) connect() *clientConn { return wrapConn(s.env.T, dial(s.env, serverAddress)) }

func (s *server) connectWithTLS() *clientConn {
	return wrapConn(s.env.T, tls.Client(dial(s.env, serverAddress), &tls.Config{InsecureSkipVerify: true}))
}
