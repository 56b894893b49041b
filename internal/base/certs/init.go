package certs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"uuid"
)

// The entries that Init creates in addition to the nodes' directories.
const (
	AuthorityDir     = "ca"
	AdminTokenFile   = "admin.token"
	authorityKeyFile = "ca.key"
)

// Plan describes the files that [Init] creates.
type Plan struct {
	Cluster    string // UUID of an existing cluster; empty for a new cluster
	Nodes      []Node
	Days       int    // lifetime of the node certificates; 0 means HolderDays
	Tokens     []byte // content of each node's TokensFile; if empty, no token files are written
	AdminToken string // content of AdminTokenFile, which is written only if Tokens is set
}

// Node is a node's name, with the host names or addresses at which clients reach the node.
type Node struct {
	Name  string
	Hosts []string
}

var uuidRegexp = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// Init creates a CA in dir/ca, a certificate directory dir/NAME for each node, and the plan's token
// files. It returns the cluster's UUID. It never overwrites a file, and after an error it removes
// the entries that it has created.
func Init(dir string, p Plan) (cluster string, err error) {
	cluster = cmp.Or(strings.ToLower(strings.TrimSpace(p.Cluster)), uuid.New().String())
	if !uuidRegexp.MatchString(cluster) {
		return "", fmt.Errorf(`cluster %q: use the UUID from the "cluster" field of "cartwheel status --json"`, p.Cluster)
	}
	entries, err := p.checkEntries(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	// If two calls run concurrently, one of them fails here.
	if err := os.Mkdir(filepath.Join(dir, AuthorityDir), 0o755); err != nil {
		return "", err
	}
	if err := p.writeFiles(dir, cluster); err != nil {
		for _, name := range entries {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
		}
		return "", err
	}
	return cluster, nil
}

// checkEntries returns the names that the plan creates in dir. It fails if a name is invalid, is
// listed twice or already exists.
func (p Plan) checkEntries(dir string) ([]string, error) {
	entries := []string{AuthorityDir, AdminTokenFile}
	for _, n := range p.Nodes {
		if err := checkName(n.Name); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(entries, func(name string) bool { return strings.EqualFold(name, n.Name) }) {
			return nil, fmt.Errorf("node %s is listed twice; list it once, and separate its addresses with commas", n.Name)
		}
		entries = append(entries, n.Name)
	}
	for _, name := range entries {
		if path := filepath.Join(dir, name); pathExists(path) {
			return nil, fmt.Errorf("%s already exists and will not be overwritten; "+
				`use another --dir, or add a node with "cartwheel certs node"`, path)
		}
	}
	return entries, nil
}

// writeFiles creates a new CA, issues the nodes' certificates, and writes all of the plan's files
// into dir.
func (p Plan) writeFiles(dir, cluster string) error {
	a, err := NewAuthority(cluster, Days(AuthorityDays))
	if err != nil {
		return err
	}
	errs := []error{
		writeKey(filepath.Join(dir, AuthorityDir, authorityKeyFile), a.key),
		writeFileAtomic(filepath.Join(dir, AuthorityDir, AuthorityFile), PEM(a.Certificate), publicFileMode),
	}
	for _, n := range p.Nodes {
		b, err := a.Issue(RoleNode, n.Name, Days(cmp.Or(p.Days, HolderDays)), n.Hosts...)
		if err != nil {
			return err
		}
		errs = append(errs, b.Write(filepath.Join(dir, n.Name), RoleNode))
		if len(p.Tokens) > 0 {
			errs = append(errs, writeFileAtomic(filepath.Join(dir, n.Name, TokensFile), p.Tokens, secretFileMode))
		}
	}
	if len(p.Tokens) > 0 {
		errs = append(errs, writeFileAtomic(filepath.Join(dir, AdminTokenFile), []byte(p.AdminToken+"\n"), secretFileMode))
	}
	return cmp.Or(errs...)
}

// checkName rejects a name that cannot serve both as a certificate holder's name and as the name of
// its directory.
func checkName(name string) error {
	if !nameRegexp.MatchString(name) || strings.Trim(name, ".") == "" {
		return fmt.Errorf("name %q: use 1 to 64 letters, digits, dots, dashes or underscores", name)
	}
	if strings.EqualFold(name, AuthorityDir) || strings.EqualFold(name, AdminTokenFile) {
		return fmt.Errorf("name %q is reserved for the files of the certificate authority", name)
	}
	return nil
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
