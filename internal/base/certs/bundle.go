package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// The files in the directory of a node. That of a client has client.crt and client.key.
const (
	AuthorityFile = "ca.crt"
	NodeFile      = "node.crt"
	NodeKeyFile   = "node.key"
	TokensFile    = "tokens.yaml"
)

// Permissions of files.
const (
	public = 0o644
	secret = 0o600
)

// Bundle is what a node or a client needs for TLS: the content of its directory.
type Bundle struct {
	Chain       []*x509.Certificate // its own certificate, then any intermediate authorities
	Key         crypto.Signer
	Authorities []*x509.Certificate // that it trusts
}

// paths returns the certificate and key files in dir. A node's files may also have the names of a Kubernetes TLS secret.
func paths(dir string, role Role) (certificate, key string) {
	present := func(base string) bool { return exists(base+".crt") || exists(base+".key") }
	base := filepath.Join(dir, string(role))
	if secret := filepath.Join(dir, "tls"); role == RoleNode && !present(base) && present(secret) {
		base = secret
	}
	return base + ".crt", base + ".key"
}

// ReadKeyPair reads a certificate chain and its private key, and checks that they match. The bundle has no authorities.
func ReadKeyPair(certificate, key string) (b Bundle, err error) {
	if b.Chain, err = ReadCertificates(certificate); err != nil {
		return Bundle{}, err
	}
	if b.Key, err = readKey(key); err != nil {
		return Bundle{}, err
	}
	if !fits(b.Key, b.Chain[0]) {
		return Bundle{}, fmt.Errorf("the private key %s does not match %s, the certificate of %s", key, certificate, Holder(b.Chain[0]))
	}
	if !suitsTLS(b.Key) {
		return Bundle{}, fmt.Errorf("%s contains a key that TLS 1.3 cannot use; use ECDSA P-256, or RSA with 2048 to 8192 bits", key)
	}
	return b, nil
}

// ReadBundle reads the directory of a node or a client, and checks that the key fits the certificate.
func ReadBundle(dir string, role Role) (b Bundle, err error) {
	if b, err = ReadKeyPair(paths(dir, role)); err != nil {
		return Bundle{}, err
	}
	if b.Authorities, err = ReadCertificates(filepath.Join(dir, AuthorityFile)); err != nil {
		return Bundle{}, err
	}
	if !slices.ContainsFunc(b.Authorities, func(c *x509.Certificate) bool { return c.IsCA }) {
		return Bundle{}, fmt.Errorf("%s contains the certificate of %s, "+
			"but no CA certificate", filepath.Join(dir, AuthorityFile), Holder(b.Authorities[0]))
	}
	return b, nil
}

func fits(key crypto.Signer, c *x509.Certificate) bool {
	own, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && own.Equal(c.PublicKey)
}

// suitsTLS has the limits of package tls. Beyond them a certificate is valid, and every handshake fails.
func suitsTLS(key crypto.Signer) bool {
	switch k := key.Public().(type) {
	case *rsa.PublicKey:
		return k.N.BitLen() >= 1024 && k.N.BitLen() <= 8192
	case *ecdsa.PublicKey:
		return k.Params().BitSize >= 256
	}
	return true
}

// Write makes dir the directory of a node or a client. It replaces the files that are there.
func (b Bundle) Write(dir string, role Role) error {
	certificate, key := paths(dir, role)
	if err := writeFile(filepath.Join(dir, AuthorityFile), PEM(b.Authorities...), public); err != nil {
		return err
	}
	if err := writeKey(key, b.Key); err != nil {
		return err
	}
	return writeFile(certificate, PEM(b.Chain...), public)
}

// Certificate returns certificate and key for package tls.
func (b Bundle) Certificate() tls.Certificate {
	pair := tls.Certificate{PrivateKey: b.Key, Leaf: b.Chain[0]}
	for _, c := range b.Chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair
}

// Pool returns the authorities for package tls.
func (b Bundle) Pool() *x509.CertPool { return poolOf(b.Authorities) }

func (b Bundle) equal(other Bundle) bool {
	same := (*x509.Certificate).Equal
	return slices.EqualFunc(b.Chain, other.Chain, same) && slices.EqualFunc(b.Authorities, other.Authorities, same)
}

// vouchedUntil verifies the bundle's certificate. It returns the validity of the CA certificate whose expiry breaks the
// last path to an authority.
func (b Bundle) vouchedUntil(now time.Time, use x509.ExtKeyUsage) (v Validity, err error) {
	found, err := verify(b.Chain, b.Authorities, now, use)
	for _, path := range found {
		above := path[min(1, len(path)-1):]
		first := slices.MinFunc(above, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(v.Until) {
			v = Validity{first.NotBefore, first.NotAfter}
		}
	}
	return v, err
}

// writeFile replaces a file in one step, since a running node may read it. It makes the directory.
func writeFile(path string, data []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-*")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(f.Name()))
	}
	return nil
}
