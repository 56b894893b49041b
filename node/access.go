package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/server/auth"
)

// withTokens fills in the defaults of access. Only a file that surely is not there leaves a node open: one that cannot be
// read keeps it from starting. Without tokens Auth stays empty, so that a reload can tell that from the word off.
func (c Config) withTokens() Config {
	if c.Tokens == "" && c.Certs != "" {
		path := filepath.Join(c.Certs, auth.FileName)
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			c.Tokens = path
		}
	}
	if c.Tokens != "" {
		setDefault(&c.Auth, auth.Require)
	}
	return c
}

// withAccessOf returns c with the access of reloaded settings. A file or a line that has vanished opens nothing.
func (c Config) withAccessOf(given Config) Config {
	c.Tokens, c.Auth, c.ClientRate = cmp.Or(given.Tokens, c.Tokens), cmp.Or(given.Auth, c.Auth), given.ClientRate
	return c
}

func (c Config) access() auth.Settings {
	return auth.Settings{Mode: cmp.Or(c.Auth, auth.Off), Tokens: c.Tokens, Rate: c.ClientRate}
}

func (c Config) checkAccess() error {
	var errs []error
	if mode := c.access().Mode; !slices.Contains([]auth.Mode{auth.Off, auth.Observe, auth.Require}, mode) {
		errs = append(errs, fmt.Errorf("auth %q: use off, observe or require", auth.Redact(string(mode))))
	} else if mode != auth.Off && c.Tokens == "" {
		errs = append(errs, fmt.Errorf(`auth %s: a tokens file is required; create it with "cartwheel token `+
			`add" and pass it with --tokens FILE`, mode))
	}
	if c.ClientRate < 0 {
		errs = append(errs, fmt.Errorf("client-rate %d: use a number of requests per second, or 0 for no limit", c.ClientRate))
	}
	return errors.Join(errs...)
}

// openAccess reads the tokens. The gate does not get the node's own logger, which leaves out lines that repeat.
func (n *Node) openAccess() (err error) {
	n.gate, err = auth.Open(auth.Config{Settings: n.cfg.access(), AuditLog: n.cfg.AuditLog, Logger: n.cfg.Logger.With("node", n.cfg.Name)})
	return err
}

func (n *Node) reloadAccess(cfg Config) error { return n.gate.Reload(cfg.access()) }

// authReport returns nil if the node looks at no tokens and nothing is wrong.
func (n *Node) authReport() *health.Auth {
	s := n.gate.Status()
	if s.Mode == auth.Off && s.TokensError == "" && s.AuditError == "" {
		return nil
	}
	a := &health.Auth{Mode: string(s.Mode), Tokens: s.Tokens, Digest: s.Digest, Error: s.TokensError, AuditError: s.AuditError}
	for _, c := range s.Sightings {
		a.Observed = append(a.Observed, health.Observed{Name: c.Name, Address: c.Address, Why: c.Why, Requests: c.Requests, Last: c.Last})
	}
	return a
}
