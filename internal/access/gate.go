package access

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// pollEvery is how often a gate reads its file and tidies its tables.
const pollEvery = 10 * time.Second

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

	loading sync.Mutex // guards wanted and content
	wanted  Settings   // differ from the policy's while their file is wrong
	content []byte     // of the policy's file
	failure trouble    // of the last reading

	limits   limits
	observed observed
	audit    audit
}

// Open reads the tokens and opens the audit log. If either fails there is no gate, and the node must not start.
func Open(cfg Config) (*Gate, error) {
	g := &Gate{log: cfg.Logger, wanted: cfg.Settings}
	g.limits.clients, g.observed.clients, g.audit.refused = map[Client]*allowance{}, map[Client]*Sighting{}, map[Client]*refusals{}
	g.audit.path, g.audit.log = cfg.AuditLog, cfg.Logger
	g.policy.Store(newPolicy(Settings{Mode: Off}, nil))
	if err := errors.Join(g.load(), g.audit.reopen()); err != nil {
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

// Settings returns those that the gate was last given.
func (g *Gate) Settings() Settings {
	g.loading.Lock()
	defer g.loading.Unlock()
	return g.wanted
}

// Reload takes new settings, reads the tokens and opens the audit log anew. If the tokens file is wrong, the old policy
// holds until the file is right. The error is logged already, and stands in the status.
func (g *Gate) Reload(s Settings) error {
	g.loading.Lock()
	g.wanted = s
	g.loading.Unlock()
	return errors.Join(g.poll(), g.audit.reopen())
}

// Run follows the tokens file until ctx ends.
func (g *Gate) Run(ctx context.Context) {
	for tick := time.Tick(pollEvery); ; {
		select {
		case <-ctx.Done():
			return
		case now := <-tick:
			_ = g.poll() // logged, and in the status
			g.limits.forget(now)
			g.observed.forget(now)
			g.audit.flush()
		}
	}
}

func (g *Gate) poll() error {
	err := g.load()
	if g.failure.set(err) {
		g.log.Error("the tokens were not reloaded: access stays as it was", "err", err)
	}
	return err
}

func (g *Gate) load() (err error) {
	g.loading.Lock()
	defer g.loading.Unlock()
	s, f := g.wanted, &file{}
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
	g.log.Info("access is set", "auth", s.Mode, "tokens", len(f.tokens), "digest", p.digest, "client-rate", s.Rate)
	if s.Mode == Observe {
		g.log.Warn(`auth is observe, which protects nothing: say require once "cartwheel status" names no more clients`)
	}
	return nil
}

// Close writes the refusals that were only counted, and closes the audit log. It may be called twice.
func (g *Gate) Close() error {
	g.audit.flush()
	return g.audit.use(nil)
}
