package node

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/server/auth"
)

// withAuthDefaults returns c with the defaults of Tokens and Auth. Certificates imply tokens, so a missing
// or unreadable file stops the node from starting instead of leaving it unprotected. Without
// certificates and tokens, Auth stays empty, so that a reload can distinguish an omitted setting from an explicit "off".
func (c Config) withAuthDefaults() Config {
	if c.Certs != "" {
		setDefault(&c.Tokens, filepath.Join(c.Certs, auth.FileName))
	}
	if c.Tokens != "" {
		setDefault(&c.Auth, auth.Require)
	}
	return c
}

// withReloadedAuth returns c with the authentication settings of reloaded. An omitted Tokens or
// Auth keeps its previous value, so that a deleted file or setting cannot turn authentication off.
func (c Config) withReloadedAuth(reloaded Config) Config {
	c.Tokens, c.Auth, c.ClientRate = cmp.Or(reloaded.Tokens, c.Tokens), cmp.Or(reloaded.Auth, c.Auth), reloaded.ClientRate
	return c
}

func (c Config) authSettings() auth.Settings {
	return auth.Settings{Mode: cmp.Or(c.Auth, auth.Off), Tokens: c.Tokens, Rate: c.ClientRate}
}

func (c Config) validateAuth() error {
	var errs []error
	if mode := c.authSettings().Mode; !slices.Contains([]auth.Mode{auth.Off, auth.Observe, auth.Require}, mode) {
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

// openAuth loads the tokens and opens the audit log. It bypasses n.log, which would suppress
// repeated audit entries.
func (n *Node) openAuth() (err error) {
	n.authGate, err = auth.Open(auth.Config{Settings: n.cfg.authSettings(), AuditLog: n.cfg.AuditLog, Logger: n.cfg.Logger.With("node", n.cfg.Name)})
	return err
}

func (n *Node) requiresTokens() bool {
	policy := n.authGate.Policy()
	return policy != nil && policy.Mode == auth.Require
}

// authReport returns the authentication part of the health report. It returns nil if authentication
// is off and there is no error to report.
func (n *Node) authReport() *health.Auth {
	s := n.authGate.Status()
	if s.Mode == auth.Off && s.TokensError == "" && s.AuditError == "" {
		return nil
	}
	a := &health.Auth{Mode: string(s.Mode), Tokens: s.Tokens, Digest: s.Digest, Error: s.TokensError, AuditError: s.AuditError}
	for _, c := range s.Sightings {
		a.Observed = append(a.Observed, health.Observed{Name: c.Name, Address: c.Address, Why: c.Why, Requests: c.Requests, Last: c.Last})
	}
	return a
}
