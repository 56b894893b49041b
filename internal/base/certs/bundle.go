package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

// The files in a node's certificate directory. A client's directory has client.crt and client.key
// instead of the node's files.
const (
	AuthorityFile = "ca.crt"
	NodeFile      = "node.crt"
	NodeKeyFile   = "node.key"
	TokensFile    = "tokens.yaml"
)

// The permissions of certificates, and of keys and tokens.
const (
	publicFileMode = 0o644
	secretFileMode = 0o600
)

// Bundle is the content of a certificate directory: everything that a node or a client needs for
// TLS.
type Bundle struct {
	Chain       []*x509.Certificate // the leaf certificate, then any intermediate CAs
	Key         crypto.Signer
	Authorities []*x509.Certificate // the trusted CAs
}

// keyPairPaths returns the paths of the certificate and the key in dir. For a node, it falls back
// to tls.crt and tls.key, the names in a Kubernetes TLS secret.
func keyPairPaths(dir string, role Role) (certificate, key string) {
	present := func(base string) bool { return pathExists(base+".crt") || pathExists(base+".key") }
	base := filepath.Join(dir, string(role))
	if secret := filepath.Join(dir, "tls"); role == RoleNode && !present(base) && present(secret) {
		base = secret
	}
	return base + ".crt", base + ".key"
}

// ReadKeyPair reads a certificate chain and its private key from the given files. It fails if they
// do not match, or if TLS cannot use the key. The returned bundle has no CAs.
func ReadKeyPair(certificate, key string) (b Bundle, err error) {
	if b.Chain, err = ReadCertificates(certificate); err != nil {
		return Bundle{}, err
	}
	if b.Key, err = readKey(key); err != nil {
		return Bundle{}, err
	}
	if !keyMatchesCertificate(b.Key, b.Chain[0]) {
		return Bundle{}, fmt.Errorf("the private key %s does not match %s, the certificate of %s", key, certificate, Holder(b.Chain[0]))
	}
	if !isUsableForTLS(b.Key) {
		return Bundle{}, fmt.Errorf("%s contains a key that TLS 1.3 cannot use; use ECDSA P-256, or RSA with 2048 to 8192 bits", key)
	}
	return b, nil
}

// ReadBundle reads the certificate directory of a node or a client. It checks the key as
// [ReadKeyPair] does, and fails if ca.crt contains no CA. It does not verify the chain.
func ReadBundle(dir string, role Role) (b Bundle, err error) {
	if b, err = ReadKeyPair(keyPairPaths(dir, role)); err != nil {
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

func keyMatchesCertificate(key crypto.Signer, c *x509.Certificate) bool {
	publicKey, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && publicKey.Equal(c.PublicKey)
}

// isUsableForTLS reports whether the key size is within the limits of crypto/tls. With any other
// size the certificate is valid, but every handshake fails.
func isUsableForTLS(key crypto.Signer) bool {
	switch k := key.Public().(type) {
	case *rsa.PublicKey:
		return k.N.BitLen() >= 1024 && k.N.BitLen() <= 8192
	case *ecdsa.PublicKey:
		return k.Params().BitSize >= 256
	}
	return true
}

// Write saves the bundle in the certificate directory of a node or a client. It creates the
// directory if necessary, and replaces the files that change one at a time. They keep their modes and, if possible, their owners.
func (b Bundle) Write(dir string, role Role) error {
	_, err := b.write(dir, role)
	return err
}

// write is like Write, with the results of [applyUpdates].
func (b Bundle) write(dir string, role Role) (lostOwners []error, err error) {
	certificate, key := keyPairPaths(dir, role)
	keyFile, err := keyUpdate(key, b.Key)
	if err != nil {
		return nil, err
	}

	return applyUpdates(
		fileUpdate{filepath.Join(dir, AuthorityFile), PEM(b.Authorities...), publicFileMode},
		keyFile,
		fileUpdate{certificate, PEM(b.Chain...), publicFileMode},
	)
}

// Certificate returns the chain and the key in the form that crypto/tls uses.
func (b Bundle) Certificate() tls.Certificate {
	pair := tls.Certificate{PrivateKey: b.Key, Leaf: b.Chain[0]}
	for _, c := range b.Chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair
}

// Pool returns the trusted CAs as a certificate pool.
func (b Bundle) Pool() *x509.CertPool { return newCertPool(b.Authorities) }

func (b Bundle) equal(other Bundle) bool {
	same := (*x509.Certificate).Equal
	return slices.EqualFunc(b.Chain, other.Chain, same) && slices.EqualFunc(b.Authorities, other.Authorities, same)
}

// verifyChain verifies the bundle's certificate against the bundle's CAs. It returns the validity
// period of the CA certificate that limits the chain's lifetime: when that certificate expires, no
// valid chain is left.
func (b Bundle) verifyChain(now time.Time, use x509.ExtKeyUsage) (v Validity, err error) {
	chains, err := buildChains(b.Chain, b.Authorities, now, use)
	for _, path := range chains {
		issuers := path[min(1, len(path)-1):]
		first := slices.MinFunc(issuers, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(v.Until) {
			v = Validity{first.NotBefore, first.NotAfter}
		}
	}
	return v, err
}
