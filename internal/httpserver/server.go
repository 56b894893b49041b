package httpserver

import (
	"cmp"
	"log/slog"
	"net/http"
	"time"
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
	Logger         *slog.Logger
}

// New returns a server for handler that no slow or silent client can hold up for
// longer than cfg says. The caller gives it a [Listener] and stops it.
func New(handler http.Handler, cfg Config) *http.Server {
	return &http.Server{
		Handler:           checkTLS(handler),
		ReadHeaderTimeout: cmp.Or(cfg.HeaderTimeout, 10*time.Second),
		ReadTimeout:       cmp.Or(cfg.ReadTimeout, time.Minute),
		WriteTimeout:      cmp.Or(cfg.WriteTimeout, AnswerTime),
		IdleTimeout:       cmp.Or(cfg.IdleTimeout, 2*time.Minute),
		// Room for 64 KiB of metadata, a key of 4 KiB in percent-encoding, and a context of some thousand entries.
		MaxHeaderBytes: cmp.Or(cfg.MaxHeaderBytes, 256<<10),
		ConnContext:    connContext,
		ErrorLog:       slog.NewLogLogger(cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).Handler(), slog.LevelDebug),
	}
}
