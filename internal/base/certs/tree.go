package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Tree is the operator's certificate directory, as created by [Init]. It has one subdirectory for
// the CA, and one for each node and client.
type Tree struct {
	// LostOwners describes the files that the last change has replaced without keeping their owner or group.
	LostOwners []error

	dir     string
	signer  *Authority          // the CA whose private key is in the tree
	trusted []*x509.Certificate // the content of ca.crt; includes the old CA during a rotation
}

// OpenTree loads the CA of the tree in dir.
func OpenTree(dir string) (*Tree, error) {
	t := &Tree{dir: dir}
	key, err := readKey(t.caPath(authorityKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf(`%s does not exist; set --dir to the directory that "cartwheel certs init" created`, t.caPath(authorityKeyFile))
	} else if err != nil {
		return nil, err
	}
	if t.trusted, err = ReadCertificates(t.caPath(AuthorityFile)); err != nil {
		return nil, err
	}
	for _, c := range t.trusted {
		if id, _ := IdentityOf(c); id.Role == RoleAuthority && keyMatchesCertificate(key, c) {
			t.signer = &Authority{Cluster: id.Cluster, Certificate: c, key: key}
			return t, nil
		}
	}
	return nil, fmt.Errorf("the private key %s does not match any Cartwheel CA in %s", t.caPath(authorityKeyFile), t.caPath(AuthorityFile))
}

func (t *Tree) caPath(file string) string { return filepath.Join(t.dir, AuthorityDir, file) }

// IssueRequest describes the certificate that [Tree.Issue] creates or renews.
type IssueRequest struct {
	Role  Role
	Name  string
	Hosts []string // a node's hosts; if empty, a renewal keeps the existing hosts
	Days  int
	// Renew replaces an existing certificate. The key is kept, so that only one file changes and a
	// running node never sees a mismatched pair.
	Renew  bool
	NewKey bool // with Renew, replace the key as well
}

// Issue signs a new certificate for a node or client, writes its certificate directory, and returns
// the certificate. It fails if the CA has expired, if the directory exists without o.Renew, or if
// o.Renew is set and there is no certificate to renew.
func (t *Tree) Issue(o IssueRequest) (*x509.Certificate, error) {
	v := Days(o.Days)
	if v.From.After(t.signer.Certificate.NotAfter) {
		return nil, fmt.Errorf(`the CA expired on %s; see "cartwheel certs authority --help"`, Date(t.signer.Certificate.NotAfter))
	}
	if err := checkName(o.Name); err != nil {
		return nil, err
	}
	dir := filepath.Join(t.dir, o.Name)
	old, err := t.loadExisting(dir, o)
	if err != nil {
		return nil, err
	}
	if o.Renew && len(o.Hosts) == 0 {
		o.Hosts = Hosts(old.Chain[0])
	}
	if !o.Renew || o.NewKey {
		if old.Key, err = newKey(); err != nil {
			return nil, err
		}
	}
	b, err := t.signer.issueForKey(old.Key, o.Role, o.Name, v, o.Hosts)
	if err != nil {
		return nil, err
	}
	b.Authorities = t.trusted
	t.LostOwners, err = b.write(dir, o.Role)
	return b.Chain[0], err
}

// loadExisting returns the bundle that a renewal replaces, after checking that it belongs to the
// requested holder. For a new certificate it returns an empty bundle, after checking that nothing
// would be overwritten.
func (t *Tree) loadExisting(dir string, o IssueRequest) (b Bundle, err error) {
	certificate, _ := keyPairPaths(dir, o.Role)
	switch {
	case !o.Renew && pathExists(certificate):
		return b, fmt.Errorf("%s already exists; use --renew to replace it", certificate)
	case !o.Renew && pathExists(dir):
		return b, fmt.Errorf("%s already exists and is not a %s certificate directory; choose another name, or move it elsewhere", dir, o.Role)
	case !o.Renew:
		return b, nil
	case !pathExists(certificate):
		return b, fmt.Errorf("cannot renew %s, because it does not exist; omit --renew to create a new certificate", certificate)
	case o.NewKey:
		b.Chain, err = ReadCertificates(certificate)
	default:
		b, err = ReadBundle(dir, o.Role)
	}
	if err != nil {
		return b, err
	}
	want := Identity{t.signer.Cluster, o.Role, o.Name}
	if id, _ := IdentityOf(b.Chain[0]); id != want {
		return b, fmt.Errorf("%s is the certificate of %s, not of %s", certificate, Holder(b.Chain[0]), want)
	}
	return b, nil
}

// holder is the certificate directory of a node or client that belongs to the tree's cluster.
type holder struct {
	dir         string
	certificate *x509.Certificate
}

// listHolders returns the node and client directories in the tree, except for those with a
// certificate of another cluster.
func (t *Tree) listHolders() (found []holder, err error) {
	entries, err := os.ReadDir(t.dir)
	for _, e := range entries {
		dir := filepath.Join(t.dir, e.Name())
		role, ok := detectRole(dir)
		if !ok {
			continue
		}
		path, _ := keyPairPaths(dir, role)
		chain, err := ReadCertificates(path)
		if err != nil {
			return nil, err
		}
		if id, _ := IdentityOf(chain[0]); id.Cluster == t.signer.Cluster {
			found = append(found, holder{dir, chain[0]})
		}
	}
	return found, err
}

// ShareTokens copies the tokens file of the other nodes in the tree to a new node's directory, and
// reports whether it did. It copies nothing if those files differ, because one of them may still
// contain a revoked token.
func (t *Tree) ShareTokens(node string) (bool, error) {
	holders, err := t.listHolders()
	if err != nil {
		return false, err
	}
	var files [][]byte
	for _, h := range holders {
		if data, err := readFile(filepath.Join(h.dir, TokensFile), maxTokensFileBytes); err == nil {
			files = append(files, data)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	if files = slices.CompactFunc(files, bytes.Equal); len(files) != 1 {
		return false, nil
	}
	return true, writeFileAtomic(filepath.Join(t.dir, node, TokensFile), files[0], secretFileMode)
}
