package devcluster

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/server/auth"
)

// certsPath returns a path in the directory that is laid out as by "cartwheel certs init". All nodes share one file of
// tokens there, so one "cartwheel token add" is enough.
func (cfg Config) certsPath(names ...string) string {
	return filepath.Join(cfg.Data, "certs", filepath.Join(names...))
}

func (cfg Config) caFile() string { return cfg.certsPath(certs.AuthorityDir, certs.AuthorityFile) }

// secure makes the authority and the admin's token, unless an earlier run has. It returns what trusts the nodes, and nil
// without Secure.
func (cfg Config) secure(members []member) (*tls.Config, error) {
	if !cfg.Secure {
		return nil, nil
	}
	if missing(cfg.caFile()) {
		var plan certs.Plan
		for _, m := range members { // the cluster may have run without TLS before
			plan.Cluster = cmp.Or(plan.Cluster, readStored[storedRing](m, "ring.json").Cluster)
		}
		if _, err := certs.Init(cfg.certsPath(), plan); err != nil {
			return nil, err
		}
	}
	if missing(cfg.certsPath(certs.TokensFile)) {
		if err := cfg.makeAdmin(); err != nil {
			return nil, err
		}
	}
	authorities, err := certs.ReadCertificates(cfg.caFile())
	return &tls.Config{RootCAs: certs.Bundle{Authorities: authorities}.Pool()}, err
}

func (cfg Config) makeAdmin() error {
	token, secret, err := auth.NewToken("admin", auth.Admin)
	if err != nil {
		return err
	}
	if err := os.WriteFile(cfg.certsPath(certs.AdminTokenFile), []byte(secret+"\n"), 0o600); err != nil {
		return err
	}
	return auth.Add(cfg.certsPath(certs.TokensFile), token)
}

// certify makes the certificate of a node that needs one and has none.
func (cfg Config) certify(m member) error {
	if !cfg.Secure || !missing(cfg.certsPath(m.name)) {
		return nil
	}
	tree, err := certs.OpenTree(cfg.certsPath())
	if err != nil {
		return err
	}
	_, err = tree.Issue(certs.Order{Role: certs.RoleNode, Name: m.name, Days: certs.HolderDays})
	return err
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
