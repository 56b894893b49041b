package certs

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"testing"
)

func TestFileAndKeyLimits(t *testing.T) {
	_, err := ReadCertificates("/dev/zero")
	wantError(t, err, "regular file of at most 1 MiB")
	key := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: make([]byte, maxKeyBytes+1)})
	wantError(t, CheckPEM("f", key), "larger than 8 KiB")
	a := must(NewAuthority(ourCluster, Days(9)))
	huge := &rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), maxRSABits), E: 65537}
	der := must(x509.CreateCertificate(rand.Reader, newTemplate(Identity{ourCluster, RoleNode, "a"}, Days(9)), a.Certificate, huge, a.key))
	wantError(t, CheckPEM("f", PEM(&x509.Certificate{Raw: der})), "more than 16384 bits")
}
