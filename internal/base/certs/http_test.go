package certs

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"testing"
)

// hostBundle returns a certificate without a cartwheel:// name, as another CA would issue it.
func hostBundle(a *Authority, v Validity, uses []x509.ExtKeyUsage, hosts ...string) Bundle {
	c, key := newTemplate(Identity{}, v), must(newKey())
	c.URIs, c.DNSNames, c.ExtKeyUsage = nil, hosts, uses
	return Bundle{Chain: []*x509.Certificate{must(a.sign(c, key))}, Key: key, Authorities: []*x509.Certificate{a.Certificate}}
}

type localConn struct {
	net.Conn
	ip string
}

func (c localConn) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 1} }

func TestHTTPCertificate(t *testing.T) {
	a, publicCA := must(NewAuthority(ourCluster, Days(9))), must(NewAuthority(otherCluster, Days(9)))
	dir, web := t.TempDir(), t.TempDir()
	renewNode := func() {
		check(must(a.Issue(RoleNode, "a", Days(9), "a.internal", "both.example")).Write(dir, RoleNode))
	}
	renewHTTP := func(v Validity, use x509.ExtKeyUsage) *x509.Certificate {
		b := hostBundle(publicCA, v, []x509.ExtKeyUsage{use}, "*.example")
		check(b.Write(web, RoleNode))
		return b.Chain[0]
	}
	renewNode()
	renewHTTP(Days(9), x509.ExtKeyUsageServerAuth)
	s := must(Open(Config{Dir: dir, Name: "a", HTTPCert: filepath.Join(web, NodeFile), HTTPKey: filepath.Join(web, NodeKeyFile)}))

	renewed := renewHTTP(Days(8), x509.ExtKeyUsageServerAuth)
	if !must(s.Reload()) || s.Generation() != 1 {
		t.Error("a new HTTP certificate must be loaded without reconnecting to the peers")
	}
	for _, c := range []struct {
		name, ip string
		public   bool
	}{
		{"shop.example", "127.0.0.1", true}, {"both.example", "127.0.0.1", true}, {"unknown", "127.0.0.1", true}, {"", "10.0.0.1", true},
		{"a.internal", "10.0.0.1", false}, {"", "127.0.0.1", false},
	} {
		got := must(s.HTTPTLS().GetCertificate(&tls.ClientHelloInfo{ServerName: c.name, Conn: localConn{ip: c.ip}}))
		if got.Leaf.Equal(renewed) != c.public {
			t.Errorf("%+v got the certificate of %s", c, Holder(got.Leaf))
		}
	}

	for wantText, corrupt := range map[string]func(){
		"expired on":                     func() { renewHTTP(Days(-1), x509.ExtKeyUsageServerAuth) },
		"lacks the key usage serverAuth": func() { renewHTTP(Days(9), x509.ExtKeyUsageClientAuth) },
		"does not match":                 func() { check(writeKey(filepath.Join(web, NodeKeyFile), must(newKey()))) },
	} {
		corrupt()
		renewNode()
		changed, err := s.Reload()
		wantError(t, err, wantText)
		if !changed || !s.HTTPCertificate().Equal(renewed) {
			t.Errorf("%s: the node's certificate must be renewed, and the HTTP certificate kept", wantText)
		}
	}
}

func TestNodeNamesInHostCertificates(t *testing.T) {
	dir := t.TempDir()
	hosts := []string{"www.shop.example", "db-1.shop.example", "DB-2.shop.example", "*.shop.example"}
	check(hostBundle(must(NewAuthority(ourCluster, Days(9))), Days(9), nil, hosts...).Write(dir, RoleNode))
	for name, want := range map[string]bool{
		"db-1": true, "DB-1": true, "db-1.shop": true, "Db-1.Shop.example": true, "db-2": true,
		"db": false, "db-1.sh": false, "db-1.shop.example.org": false, "db-3": false, "www": false,
	} {
		if _, err := Open(Config{Dir: dir, Name: name, PeerNames: "db-*.shop.example"}); (err == nil) != want {
			t.Errorf("node %s: %v", name, err)
		}
	}
}

// Kubernetes links each file of a secret through ..data, and replaces that link when the secret changes.
func TestKubernetesSecret(t *testing.T) {
	a, dir := must(NewAuthority(ourCluster, Days(9))), t.TempDir()
	publish := func(version string) *x509.Certificate {
		b, in := hostBundle(a, Days(9), nil, "a.shop.example"), filepath.Join(dir, version)
		check(b.Write(in, "tls"))
		check(os.Symlink(version, filepath.Join(dir, "..data_tmp")))
		check(os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
		return b.Chain[0]
	}
	first := publish("..1")
	for _, file := range []string{"tls.crt", "tls.key", "ca.crt"} {
		check(os.Symlink("..data/"+file, filepath.Join(dir, file)))
	}
	s := must(Open(Config{Dir: dir, Name: "a", PeerNames: "*.shop.example"}))
	second := publish("..2")
	check(os.RemoveAll(filepath.Join(dir, "..1")))
	must(s.Reload())
	if own, _ := s.NodeCertificate(); !own.Equal(second) {
		t.Error("the renewed certificate was not loaded")
	}
	if found := must(Inspect(dir, first.NotBefore)); !found[0].Paired || filepath.Base(found[0].Path) != "tls.crt" {
		t.Errorf("Inspect found %+v", found)
	}
}
