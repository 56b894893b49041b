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

	"cartwheel/internal/server/httpserver/fastpath"
)

// AnswerTime is how long any answer may take, by default: the longest timeout of a request, a body that comes slowly,
// and an answer that goes slowly.
const AnswerTime = 7 * time.Minute

// Config bounds what one connection may take. A zero field means its default.
type Config struct {
	HeaderTimeout  time.Duration // until the header of a request has come; default 10 s
	ReadTimeout    time.Duration // until the body has come, too; default 60 s
	WriteTimeout   time.Duration // from the header until the answer is sent; default AnswerTime
	IdleTimeout    time.Duration // between two requests of a connection; default 2 min
	MaxHeaderBytes int           // of a request, its first line included; default 256 KiB, more is 431
	HeaderMemory   int64         // of all large headers under way; default no bound, more is 503
	NoLeanRoad     bool          // net/http serves every request
	Logger         *slog.Logger
}

// Server serves plain requests on the lean road (see package lean), and all others with net/http.
type Server struct {
	http    *http.Server
	lean    bool
	heads   heads
	road    atomic.Pointer[road]
	ctx     context.Context // of the lean road; Close ends it
	cancel  func()
	running sync.WaitGroup // the connections of both roads
}

// New returns a server for handler that no slow or silent client can hold up for
// longer than cfg says. The caller gives it a [Listener] and stops it.
func New(handler http.Handler, cfg Config) *Server {
	s := &Server{lean: !cfg.NoLeanRoad, heads: heads{most: cfg.HeaderMemory}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.http = &http.Server{
		Handler:           endHead(checkTLS(handler)),
		ReadHeaderTimeout: cmp.Or(cfg.HeaderTimeout, 10*time.Second),
		ReadTimeout:       cmp.Or(cfg.ReadTimeout, time.Minute),
		WriteTimeout:      cmp.Or(cfg.WriteTimeout, AnswerTime),
		IdleTimeout:       cmp.Or(cfg.IdleTimeout, 2*time.Minute),
		// Room for 64 KiB of metadata, a key of 4 KiB in percent-encoding, and a context of some thousand entries.
		MaxHeaderBytes: cmp.Or(cfg.MaxHeaderBytes, 256<<10),
		ConnContext:    connContext,
		ConnState:      s.follow,
		ErrorLog:       slog.NewLogLogger(cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).Handler(), slog.LevelDebug),
	}
	return s
}

// follow lets Wait know of the connections of net/http. Each is new before Serve returns.
func (s *Server) follow(nc net.Conn, state http.ConnState) {
	s.heads.follow(nc, state)
	switch state {
	case http.StateNew:
		s.running.Add(1)
	case http.StateActive:
		if c := own(nc); c != nil {
			c.grace = time.Now().Add(graceTime)
		}
	case http.StateClosed, http.StateHijacked:
		s.running.Done()
	}
}

// Serve is that of http.Server, for one listener.
func (s *Server) Serve(l net.Listener) error {
	if !s.lean {
		return s.http.Serve(l)
	}
	r := &road{Listener: l, server: s, arrived: make(chan arrival), closed: make(chan struct{}), conns: map[*fastpath.Conn]net.Conn{}}
	s.road.Store(r)
	var accepting sync.WaitGroup
	defer accepting.Wait()
	accepting.Go(r.run)
	return s.http.Serve(r)
}

// Lean returns how many connections are on the lean road. A nil Server has none.
func (s *Server) Lean() int {
	if s == nil {
		return 0
	}
	return s.road.Load().count()
}

// Shutdown takes no more requests, and waits until those under way are answered or ctx ends.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	for err == nil && s.Lean() > 0 {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(5 * time.Millisecond):
		}
	}
	return err
}

// Close closes the listener and all connections. It does not wait for handlers.
func (s *Server) Close() error {
	defer s.cancel()
	return s.http.Close()
}

// Wait returns when no handler runs. It is called after Close.
func (s *Server) Wait() { s.running.Wait() }
