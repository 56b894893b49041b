package httpserver

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/server/httpserver/fastpath"
)

// DefaultWriteTimeout is the default time limit for a response. It covers the longest request
// timeout, plus a slow upload of the body and a slow download of the response.
const DefaultWriteTimeout = 7 * time.Minute

// ReadTimeout is how long a client may take to send the header and the body of a request.
const ReadTimeout = time.Minute

// idleTimeout is how long a connection stays open without a request.
const idleTimeout = 2 * time.Minute

// Config limits the time and memory of connections. Zero fields select the defaults.
type Config struct {
	WriteTimeout    time.Duration // from the header to the end of the response; default DefaultWriteTimeout
	HeaderMemory    int64         // total for all large headers in flight; default unlimited; excess gets 503
	DisableFastPath bool          // serve all requests with net/http
	Logger          *slog.Logger
}

// Server serves simple requests on the fast path (see package fastpath), and all other requests
// with net/http.
type Server struct {
	http         *http.Server
	useFastPath  bool
	headerBudget headerBudget
	fastPath     atomic.Pointer[fastPathListener]
	listener     atomic.Pointer[Listener]
	ctx          context.Context // Close cancels it to abort the fast path's connections
	cancel       func()
	running      sync.WaitGroup // connections of the fast path and of net/http
}

// New returns a server for handler, whose timeouts keep slow or idle clients from holding
// connections. Call Serve with a [Listener] to start it, and Shutdown or Close to stop it.
func New(handler http.Handler, cfg Config) *Server {
	s := &Server{useFastPath: !cfg.DisableFastPath, headerBudget: headerBudget{limit: cfg.HeaderMemory}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.http = &http.Server{
		Handler:           markHeaderDone(checkTLS(handler)),
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       ReadTimeout,
		WriteTimeout:      cmp.Or(cfg.WriteTimeout, DefaultWriteTimeout),
		IdleTimeout:       idleTimeout,
		// This limit fits 64 KiB of metadata, a percent-encoded key of 4 KiB, and a context with
		// several thousand entries. It includes the request line, and larger headers get 431.
		MaxHeaderBytes: 256 << 10,
		ConnContext:    connContext,
		ConnState:      s.onConnState,
		ErrorLog:       slog.NewLogLogger(cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).Handler(), slog.LevelDebug),
	}
	// A client may send each index term in its own line. MaxHeaderBytes and the header budget bound the memory.
	s.http.MaxHeaderValueCount = s.http.MaxHeaderBytes
	return s
}

// onConnState is the callback that net/http calls when a connection changes its state. It does
// three things:
//   - It counts the open connections, so that Wait can block until all are closed. net/http reports
//     every new connection before Serve returns.
//   - When a request starts, it protects the request for halfCloseGrace from being canceled because
//     the client has closed its sending side.
//   - Between requests, it returns the memory of the last header to the header budget.
func (s *Server) onConnState(nc net.Conn, state http.ConnState) {
	s.headerBudget.onConnState(nc, state)
	switch state {
	case http.StateNew:
		s.running.Add(1)
	case http.StateActive:
		if c := unwrapConn(nc); c != nil {
			c.graceUntil = time.Now().Add(halfCloseGrace)
		}
	case http.StateClosed, http.StateHijacked:
		s.running.Done()
	}
}

// Serve is like http.Server.Serve, but may be called for only one listener.
func (s *Server) Serve(l net.Listener) error {
	if own, ok := l.(*Listener); ok {
		s.listener.Store(own)
	}
	if !s.useFastPath {
		return s.http.Serve(l)
	}
	r := &fastPathListener{
		Listener: l, server: s, conns: map[*fastpath.Conn]net.Conn{},
		handoffs: make(chan acceptResult), closed: make(chan struct{}),
	}
	s.fastPath.Store(r)
	var accepting sync.WaitGroup
	defer accepting.Wait()
	accepting.Go(r.acceptLoop)
	return s.http.Serve(r)
}

// FastPathConns returns the number of connections on the fast path. It returns 0 for a nil Server.
func (s *Server) FastPathConns() int {
	if s == nil {
		return 0
	}
	return s.fastPath.Load().connCount()
}

// Shutdown stops accepting requests, and waits until all requests in flight have finished or ctx is
// done. On Linux, it still serves the first request of a connection that has just been opened.
func (s *Server) Shutdown(ctx context.Context) error {
	if l := s.listener.Load(); l != nil {
		l.finishArrivals(ctx)
	}

	err := s.http.Shutdown(ctx)
	for err == nil && s.FastPathConns() > 0 {
		err = timeutil.Sleep(ctx, 5*time.Millisecond)
	}
	return err
}

// Close closes the listener and all connections. It does not wait for handlers.
func (s *Server) Close() error {
	defer s.cancel()
	return s.http.Close()
}

// Wait blocks until all handlers have returned. Call it after Close.
func (s *Server) Wait() { s.running.Wait() }
