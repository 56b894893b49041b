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

// Tree is what [Init] has made: the authority's directory, and one for each holder beside it.
type Tree struct {
	dir     string
	signer  *Authority          // the one whose key is there
	trusted []*x509.Certificate // it, and the old one during a change
}

// OpenTree reads the authority below dir.
func OpenTree(dir string) (*Tree, error) {
	t := &Tree{dir: dir}
	key, err := readKey(t.own(authorityKey))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf(`%s does not exist; set --dir to the directory that "cartwheel certs init" created`, t.own(authorityKey))
	} else if err != nil {
		return nil, err
	}
	if t.trusted, err = ReadCertificates(t.own(AuthorityFile)); err != nil {
		return nil, err
	}
	for _, c := range t.trusted {
		if id, _ := IdentityOf(c); id.Role == RoleAuthority && fits(key, c) {
			t.signer = &Authority{Cluster: id.Cluster, Certificate: c, key: key}
			return t, nil
		}
	}
	return nil, fmt.Errorf("the private key %s does not match any Cartwheel CA in %s", t.own(authorityKey), t.own(AuthorityFile))
}

func (t *Tree) own(file string) string { return filepath.Join(t.dir, AuthorityDir, file) }

// Order asks a tree for a certificate.
type Order struct {
	Role   Role
	Name   string
	Hosts  []string // of a node; none: a renewal keeps those that it has
	Days   int
	Renew  bool // the holder exists. It keeps its key, so that a running node gets one new file and never half a pair.
	NewKey bool // with Renew: it does not
}

// Issue writes the directory of a holder, and returns the certificate.
func (t *Tree) Issue(o Order) (*x509.Certificate, error) {
	v := Days(o.Days)
	if v.From.After(t.signer.Certificate.NotAfter) {
		return nil, fmt.Errorf(`the CA expired on %s; see "cartwheel certs authority --help"`, Date(t.signer.Certificate.NotAfter))
	}
	if err := checkName(o.Name); err != nil {
		return nil, err
	}
	dir := filepath.Join(t.dir, o.Name)
	old, err := t.before(dir, o)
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
	b, err := t.signer.certify(old.Key, o.Role, o.Name, v, o.Hosts)
	if err != nil {
		return nil, err
	}
	b.Authorities = t.trusted
	return b.Chain[0], b.Write(dir, o.Role)
}

// before returns what a renewal builds on. For a new holder it checks that there is nothing to lose.
func (t *Tree) before(dir string, o Order) (b Bundle, err error) {
	certificate, _ := paths(dir, o.Role)
	switch {
	case !o.Renew && exists(certificate):
		return b, fmt.Errorf("%s already exists; use --renew to replace it", certificate)
	case !o.Renew && exists(dir):
		return b, fmt.Errorf("%s already exists and is not a %s certificate directory; choose another name, or move it elsewhere", dir, o.Role)
	case !o.Renew:
		return b, nil
	case !exists(certificate):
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

// holder is the directory of a node or a client of the tree's cluster.
type holder struct {
	dir         string
	certificate *x509.Certificate
}

func (t *Tree) holders() (found []holder, err error) {
	entries, err := os.ReadDir(t.dir)
	for _, e := range entries {
		dir := filepath.Join(t.dir, e.Name())
		role, ok := roleIn(dir)
		if !ok {
			continue
		}
		path, _ := paths(dir, role)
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

// ShareTokens gives a new node the tokens file of the other nodes in the tree, and reports whether it did. If theirs
// differ it gives none: one of them may hold a token that was removed.
func (t *Tree) ShareTokens(node string) (bool, error) {
	holders, err := t.holders()
	if err != nil {
		return false, err
	}
	var files [][]byte
	for _, h := range holders {
		if data, err := readFile(filepath.Join(h.dir, TokensFile), maxTokensFile); err == nil {
			files = append(files, data)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	if files = slices.CompactFunc(files, bytes.Equal); len(files) != 1 {
		return false, nil
	}
	return true, writeFile(filepath.Join(t.dir, node, TokensFile), files[0], secret)
}
