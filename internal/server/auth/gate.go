package auth

import (
	"bytes"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Config is what a gate needs.
type Config struct {
	Settings
	AuditLog string       // a file; without one the lines go to Logger, unless Mode is Off
	Logger   *slog.Logger // required
}

// Gate is a node's state of access. It is safe for concurrent use.
type Gate struct {
	log    *slog.Logger
	policy atomic.Pointer[Policy]

	loading sync.Mutex // guards closed and content
	closed  bool
	content []byte  // of the policy's file
	failure trouble // of the last reading

	limits   limits
	observed observed
	audit    audit
}

// Open reads the tokens and opens the audit log. If either fails there is no gate, and the node must not start.
func Open(cfg Config) (*Gate, error) {
	g := &Gate{log: cfg.Logger}
	g.limits.clients, g.observed.clients, g.audit.refused = map[Client]*allowance{}, map[Client]*Sighting{}, map[Client]*refusals{}
	g.audit.path, g.audit.log = cfg.AuditLog, cfg.Logger
	g.policy.Store(newPolicy(Settings{Mode: Off}, nil))
	if err := errors.Join(g.load(cfg.Settings), g.audit.reopen()); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

// Policy returns what holds now. It returns nil if there is nothing to check, limit or record, and for a nil gate.
func (g *Gate) Policy() *Policy {
	if g == nil {
		return nil
	}
	if p := g.policy.Load(); p.Mode != Off || p.Rate > 0 || g.audit.path != "" {
		return p
	}
	return nil
}

// Reload takes the settings, reads the tokens, opens the audit log anew and tidies the tables. The owner calls it every
// few seconds. If the tokens file is wrong the old policy holds. The error is logged once, and stands in the status.
func (g *Gate) Reload(s Settings) error {
	g.loading.Lock()
	defer g.loading.Unlock()
	if g.closed {
		return nil
	}
	err := g.load(s)
	if g.failure.set(err) {
		g.log.Error("cannot reload the tokens; the previous tokens and access settings stay in effect", "err", err)
	}
	g.limits.forget(time.Now())
	g.observed.forget(time.Now())
	g.audit.flush()
	return errors.Join(err, g.audit.reopen())
}

func (g *Gate) load(s Settings) (err error) {
	f := &file{}
	var content []byte
	if s.Mode != Off {
		if content, err = read(s.Tokens); err != nil {
			return inFile(s.Tokens, err)
		}
	}
	if s == g.policy.Load().Settings && bytes.Equal(content, g.content) {
		return nil
	}
	if s.Mode != Off {
		if f, err = parse(content); err != nil {
			return inFile(s.Tokens, err)
		}
	}
	p := newPolicy(s, f.tokens)
	g.policy.Store(p)
	g.content = content
	g.log.Info("access control configured", "auth", s.Mode, "tokens", len(f.tokens), "digest", p.digest, "client-rate", s.Rate)
	if s.Mode == Observe {
		g.log.Warn("auth is set to observe, so requests without a valid token are still served; " +
			`set it to require once "cartwheel status" lists no such clients`)
	}
	return nil
}

// Close writes the refusals that were only counted, and closes the audit log. It may be called twice.
func (g *Gate) Close() error {
	g.loading.Lock()
	defer g.loading.Unlock()
	g.closed = true
	g.audit.flush()
	return g.audit.use(nil)
}
