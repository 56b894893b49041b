package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"testing"
)

func TestKeyThatTLSCannotUseIsRefused(t *testing.T) {
	a := must(NewAuthority(ourCluster, Days(9)))
	s, dir := openNodeA(t, a, "")
	key := must(ecdsa.GenerateKey(elliptic.P224(), rand.Reader))
	check(must(a.issueForKey(key, RoleNode, "a", Days(9), nil)).Write(dir, RoleNode))
	_, err := s.Reload()
	wantError(t, err, "TLS 1.3 cannot use")
}

// A company's CA often keeps its name when it gets a new key.
func TestCAWithSameNameAndDifferentKeyIsRejected(t *testing.T) {
	a, namesake := must(NewAuthority(ourCluster, Days(9))), must(NewAuthority(ourCluster, Days(9)))
	namesake.Certificate.RawSubject = a.Certificate.RawSubject
	s, _ := openNodeA(t, a, "")
	_, err := s.VerifyPeer(must(namesake.Issue(RoleNode, "b", Days(9))).Chain)
	wantError(t, err, "the CA with that name in ca.crt has a different key")
}

func TestMissingRootIsNamed(t *testing.T) {
	root, middle := must(NewAuthority(ourCluster, Days(9))), must(NewAuthority(ourCluster, Days(9)))
	chain := []*x509.Certificate{must(middle.Issue(RoleNode, "b", Days(9))).Chain[0], must(root.sign(middle.Certificate, middle.key))}
	s, _ := openNodeA(t, must(NewAuthority(ourCluster, Days(9))), "")
	_, err := s.VerifyPeer(chain)
	wantError(t, err, root.Certificate.Subject.CommonName)
}
