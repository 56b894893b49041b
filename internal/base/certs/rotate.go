package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// AddAuthority starts a CA rotation. It creates a new CA, which signs all further certificates, and
// adds that CA to every ca.crt in the tree. The old CA stays trusted, and its key is kept in a
// separate file. AddAuthority fails if a rotation is already in progress.
func (t *Tree) AddAuthority() error {
	if slices.ContainsFunc(t.trusted, t.isOldAuthority) {
		return errors.New(`a CA rotation is already in progress; finish it with "cartwheel certs authority retire"`)
	}
	next, err := NewAuthority(t.signer.Cluster, Days(AuthorityDays))
	if err != nil {
		return err
	}
	oldKeyFile, err := keyUpdate(t.caPath(fmt.Sprintf("old-%.8s.key", Serial(t.signer.Certificate))), t.signer.key)
	if err != nil {
		return err
	}
	keyFile, err := keyUpdate(t.caPath(authorityKeyFile), next.key)
	if err != nil {
		return err
	}
	// The new key is written last. If an earlier step fails, the old CA still signs and the tree
	// stays usable.
	if err := t.writeTrustedCAs(append([]*x509.Certificate{next.Certificate}, t.trusted...), oldKeyFile, keyFile); err != nil {
		return err
	}
	t.signer = next
	return nil
}

// RetireAuthority finishes a CA rotation by removing the old CA from every ca.crt in the tree. It
// fails if a certificate in the tree is not yet signed by the new CA.
func (t *Tree) RetireAuthority() error {
	if !slices.ContainsFunc(t.trusted, t.isOldAuthority) {
		return errors.New(`there is no old CA to retire; start a CA rotation with "cartwheel certs authority new"`)
	}
	holders, err := t.listHolders()
	if err != nil {
		return err
	}
	var notRenewed []string
	for _, h := range holders {
		if h.certificate.CheckSignatureFrom(t.signer.Certificate) != nil {
			notRenewed = append(notRenewed, filepath.Base(h.dir))
		}
	}
	if len(notRenewed) > 0 {
		return fmt.Errorf("the certificates of %s are still signed by the old CA; "+
			"renew each certificate, or delete its directory so that retiring the old CA revokes it", strings.Join(notRenewed, ", "))
	}
	return t.writeTrustedCAs(slices.DeleteFunc(slices.Clone(t.trusted), t.isOldAuthority))
}

// isOldAuthority reports whether c is a CA of this cluster other than the signing CA. It returns
// false for a company CA that the operator has added.
func (t *Tree) isOldAuthority(c *x509.Certificate) bool {
	id, _ := IdentityOf(c)
	return id.Cluster == t.signer.Cluster && !c.Equal(t.signer.Certificate)
}

// writeTrustedCAs replaces every ca.crt in the tree with the given list. The file in the CA's
// directory follows the others, so that the command can be repeated after a failure. The updates in last come after that file.
func (t *Tree) writeTrustedCAs(list []*x509.Certificate, last ...fileUpdate) error {
	holders, err := t.listHolders()
	if err != nil {
		return err
	}

	var updates []fileUpdate
	for _, h := range holders {
		updates = append(updates, fileUpdate{filepath.Join(h.dir, AuthorityFile), PEM(list...), publicFileMode})
	}
	updates = append(updates, fileUpdate{t.caPath(AuthorityFile), PEM(list...), publicFileMode})
	t.LostOwners, err = applyUpdates(append(updates, last...)...)
	if err != nil {
		return err
	}

	t.trusted = list
	return nil
}
