package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// AddAuthority makes a new authority, which signs from now on. Every ca.crt in the tree then has both. The old key stays
// beside the new one.
func (t *Tree) AddAuthority() error {
	if slices.ContainsFunc(t.trusted, t.replaces) {
		return errors.New(`a CA rotation is already in progress; finish it with "cartwheel certs authority retire"`)
	}
	next, err := NewAuthority(t.signer.Cluster, Days(AuthorityDays))
	if err != nil {
		return err
	}
	if err := writeKey(t.own(fmt.Sprintf("old-%.8s.key", Serial(t.signer.Certificate))), t.signer.key); err != nil {
		return err
	}
	// The key comes last. Until then the old authority signs, and the tree works.
	if err := t.trust(append([]*x509.Certificate{next.Certificate}, t.trusted...)); err != nil {
		return err
	}
	t.signer = next
	return writeKey(t.own(authorityKey), next.key)
}

// RetireAuthority takes the old authority out of every ca.crt in the tree. It refuses while a holder there depends on it.
func (t *Tree) RetireAuthority() error {
	if !slices.ContainsFunc(t.trusted, t.replaces) {
		return errors.New(`there is no old CA to retire; start a CA rotation with "cartwheel certs authority new"`)
	}
	holders, err := t.holders()
	if err != nil {
		return err
	}
	var behind []string
	for _, h := range holders {
		if h.certificate.CheckSignatureFrom(t.signer.Certificate) != nil {
			behind = append(behind, filepath.Base(h.dir))
		}
	}
	if len(behind) > 0 {
		return fmt.Errorf("the certificates of %s are still signed by the old CA; "+
			"renew each certificate, or delete its directory to revoke its access", strings.Join(behind, ", "))
	}
	return t.trust(slices.DeleteFunc(slices.Clone(t.trusted), t.replaces))
}

// replaces reports whether c is another authority of this cluster. A company's one that the operator has added is none.
func (t *Tree) replaces(c *x509.Certificate) bool {
	id, _ := IdentityOf(c)
	return id.Cluster == t.signer.Cluster && !c.Equal(t.signer.Certificate)
}

// trust writes the authority's own list last, so that a step that has failed can be repeated.
func (t *Tree) trust(list []*x509.Certificate) error {
	holders, err := t.holders()
	if err != nil {
		return err
	}
	for _, h := range holders {
		if err := writeFile(filepath.Join(h.dir, AuthorityFile), PEM(list...), public); err != nil {
			return err
		}
	}
	t.trusted = list
	return writeFile(t.own(AuthorityFile), PEM(list...), public)
}
