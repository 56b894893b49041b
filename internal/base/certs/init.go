package certs

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// What Init makes beside the directories of the nodes.
const (
	AuthorityDir   = "ca"
	AdminTokenFile = "admin.token"
	authorityKey   = "ca.key"
)

// Plan says what Init makes.
type Plan struct {
	Cluster    string // uuid of a cluster that exists; default a new one
	Nodes      []Node
	Days       int    // that the nodes' certificates last; HolderDays
	Tokens     []byte // content of each node's TokensFile; none if empty
	AdminToken string // goes into AdminTokenFile, if there are Tokens
}

// Node is a node's name with the hosts at which clients reach it.
type Node struct {
	Name  string
	Hosts []string
}

var uuids = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// Init makes an authority in dir/ca, and a directory for each node beside it. It returns the cluster's uuid. Init replaces
// nothing, and leaves nothing after an error.
func Init(dir string, p Plan) (cluster string, err error) {
	cluster = cmp.Or(strings.ToLower(strings.TrimSpace(p.Cluster)), newUUID())
	if !uuids.MatchString(cluster) {
		return "", fmt.Errorf(`cluster %q: use the UUID from the "cluster" field of "cartwheel status --json"`, p.Cluster)
	}
	entries, err := p.entries(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	if err := os.Mkdir(filepath.Join(dir, AuthorityDir), 0o755); err != nil { // of two calls at once, one ends here
		return "", err
	}
	if err := p.write(dir, cluster); err != nil {
		for _, name := range entries {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
		}
		return "", err
	}
	return cluster, nil
}

// entries returns the names that the plan takes in dir. They must be free.
func (p Plan) entries(dir string) ([]string, error) {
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
		if path := filepath.Join(dir, name); exists(path) {
			return nil, fmt.Errorf("%s already exists and will not be overwritten; "+
				`use another --dir, or add a node with "cartwheel certs node"`, path)
		}
	}
	return entries, nil
}

func (p Plan) write(dir, cluster string) error {
	a, err := NewAuthority(cluster, Days(AuthorityDays))
	if err != nil {
		return err
	}
	errs := []error{
		writeKey(filepath.Join(dir, AuthorityDir, authorityKey), a.key),
		writeFile(filepath.Join(dir, AuthorityDir, AuthorityFile), PEM(a.Certificate), public),
	}
	for _, n := range p.Nodes {
		b, err := a.Issue(RoleNode, n.Name, Days(cmp.Or(p.Days, HolderDays)), n.Hosts...)
		if err != nil {
			return err
		}
		errs = append(errs, b.Write(filepath.Join(dir, n.Name), RoleNode))
		if len(p.Tokens) > 0 {
			errs = append(errs, writeFile(filepath.Join(dir, n.Name, TokensFile), p.Tokens, secret))
		}
	}
	if len(p.Tokens) > 0 {
		errs = append(errs, writeFile(filepath.Join(dir, AdminTokenFile), []byte(p.AdminToken+"\n"), secret))
	}
	return cmp.Or(errs...)
}

// checkName refuses a name that cannot be that of a holder and of its directory.
func checkName(name string) error {
	if !names.MatchString(name) || strings.Trim(name, ".") == "" {
		return fmt.Errorf("name %q: use 1 to 64 letters, digits, dots, dashes or underscores", name)
	}
	if strings.EqualFold(name, AuthorityDir) || strings.EqualFold(name, AdminTokenFile) {
		return fmt.Errorf("name %q is reserved for the files of the certificate authority", name)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// newUUID returns a random one, version 4.
func newUUID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
