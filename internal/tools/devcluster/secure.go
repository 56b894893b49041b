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

// certsPath returns a path in the certificate directory, which has the layout of "cartwheel certs
// init". All nodes share one token file there, so one "cartwheel token add" is enough.
func (cfg Config) certsPath(names ...string) string {
	return filepath.Join(cfg.Data, "certs", filepath.Join(names...))
}

func (cfg Config) caFile() string { return cfg.certsPath(certs.AuthorityDir, certs.AuthorityFile) }

// ensureCredentials creates the CA and the admin token, unless an earlier run has, and returns a
// TLS configuration that trusts the nodes. If cfg.Secure is not set, it does nothing and returns
// nil.
func (cfg Config) ensureCredentials(members []member) (*tls.Config, error) {
	if !cfg.Secure {
		return nil, nil
	}
	if isMissing(cfg.caFile()) {
		var plan certs.Plan
		for _, m := range members { // reuse the cluster id if the cluster has run without TLS before
			plan.Cluster = cmp.Or(plan.Cluster, readMetadataFile[storedRing](m, "ring.json").Cluster)
		}
		if _, err := certs.Init(cfg.certsPath(), plan); err != nil {
			return nil, err
		}
	}
	if isMissing(cfg.certsPath(certs.TokensFile)) {
		if err := cfg.createAdminToken(); err != nil {
			return nil, err
		}
	}
	authorities, err := certs.ReadCertificates(cfg.caFile())
	return &tls.Config{RootCAs: certs.Bundle{Authorities: authorities}.Pool()}, err
}

func (cfg Config) createAdminToken() error {
	token, secret, err := auth.NewToken("admin", auth.Admin)
	if err != nil {
		return err
	}
	if err := os.WriteFile(cfg.certsPath(certs.AdminTokenFile), []byte(secret+"\n"), 0o600); err != nil {
		return err
	}
	return auth.Add(cfg.certsPath(certs.TokensFile), token)
}

// ensureNodeCert issues a certificate for a node of a secure cluster, unless the node has one.
func (cfg Config) ensureNodeCert(m member) error {
	if !cfg.Secure || !isMissing(cfg.certsPath(m.name)) {
		return nil
	}
	tree, err := certs.OpenTree(cfg.certsPath())
	if err != nil {
		return err
	}
	_, err = tree.Issue(certs.IssueRequest{Role: certs.RoleNode, Name: m.name, Days: certs.HolderDays})
	return err
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
