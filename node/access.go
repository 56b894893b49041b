package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"cartwheel/internal/access"
	"cartwheel/internal/verdict"
)

// withTokens fills in the defaults of access. Only a file that surely is not there leaves a node open: one that cannot be
// read keeps it from starting. Without tokens Auth stays empty, so that a reload can tell that from the word off.
func (c Config) withTokens() Config {
	if c.Tokens == "" && c.Certs != "" {
		path := filepath.Join(c.Certs, access.FileName)
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			c.Tokens = path
		}
	}
	if c.Tokens != "" {
		setDefault(&c.Auth, access.Require)
	}
	return c
}

// withAccessOf returns c with the access of reloaded settings. A file or a line that has vanished opens nothing.
func (c Config) withAccessOf(given Config) Config {
	c.Tokens, c.Auth, c.ClientRate = cmp.Or(given.Tokens, c.Tokens), cmp.Or(given.Auth, c.Auth), given.ClientRate
	return c
}

func (c Config) access() access.Settings {
	return access.Settings{Mode: cmp.Or(c.Auth, access.Off), Tokens: c.Tokens, Rate: c.ClientRate}
}

func (c Config) checkAccess() error {
	var errs []error
	if mode := c.access().Mode; !slices.Contains([]access.Mode{access.Off, access.Observe, access.Require}, mode) {
		errs = append(errs, fmt.Errorf("auth %q: use off, observe or require", access.Redact(string(mode))))
	} else if mode != access.Off && c.Tokens == "" {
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
	n.gate, err = access.Open(access.Config{Settings: n.cfg.access(), AuditLog: n.cfg.AuditLog, Logger: n.cfg.Logger.With("node", n.cfg.Name)})
	return err
}

func (n *Node) reloadAccess(cfg Config) error { return n.gate.Reload(cfg.access()) }

// authReport returns nil if the node looks at no tokens and nothing is wrong.
func (n *Node) authReport() *verdict.Auth {
	s := n.gate.Status()
	if s.Mode == access.Off && s.TokensError == "" && s.AuditError == "" {
		return nil
	}
	a := &verdict.Auth{Mode: string(s.Mode), Tokens: s.Tokens, Digest: s.Digest, Error: s.TokensError, AuditError: s.AuditError}
	for _, c := range s.Sightings {
		a.Observed = append(a.Observed, verdict.Observed{Name: c.Name, Address: c.Address, Why: c.Why, Requests: c.Requests, Last: c.Last})
	}
	return a
}
