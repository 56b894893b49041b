package node

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/data/backup"
	"cartwheel/ring"
)

// issueExternalCert returns an RSA key and a certificate without a cartwheel:// name, as an
// external CA would issue it. A name with a dot gets a host certificate, and any other name a CA
// certificate. A nil signer creates a root CA.
func issueExternalCert(t *testing.T, signer *certs.Bundle, name string) *certs.Bundle {
	key, err := rsa.GenerateKey(rand.Reader, 1024) // small, so that it is quick to generate
	must(t, err)
	v := certs.Days(90)
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: v.From, NotAfter: v.Until, BasicConstraintsValid: true}
	if c.IsCA = !strings.Contains(name, "."); !c.IsCA {
		c.DNSNames, c.ExtKeyUsage = []string{"db.shop.example", name}, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	parent, b := c, certs.Bundle{Key: key}
	if signer != nil {
		parent, b = signer.Chain[0], *signer
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), b.Key)
	must(t, err)
	c, err = x509.ParseCertificate(der)
	must(t, err)
	chain := append([]*x509.Certificate{c}, b.Chain...)
	return &certs.Bundle{Chain: chain, Key: key, Authorities: chain[len(chain)-1:]}
}

// httpsTransport changes the scheme of the test helpers' requests to https.
type httpsTransport struct{ *http.Transport }

func (o httpsTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "https"
	return o.Transport.RoundTrip(r)
}

// useHTTPS makes the test's client use HTTPS, trust the given CA, and expect the given host name.
func (env *testEnv) useHTTPS(authority *x509.Certificate, host string) {
	tr := env.http.Transport.(*http.Transport)
	tr.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: host}
	tr.TLSClientConfig.RootCAs.AddCert(authority)
	env.http.Transport = httpsTransport{tr}
}

//test:heavy
func TestMembershipChangesWithExternalCA(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		issuer := issueExternalCert(t, issueExternalCert(t, nil, "root"), "intermediate")
		env.useHTTPS(issuer.Authorities[0], "db.shop.example")
		certify := func(c *Config) {
			c.Certs, c.PeerNames = filepath.Join(env.dir, "certs-"+c.Name), "n*.shop.example"
			must(t, issueExternalCert(t, issuer, c.Name+".shop.example").Write(c.Certs, certs.RoleNode))
		}
		nodes := env.startCluster(2, certify, twoPartitions)
		nodes[0].put("k", "v")
		web := fakeTrust(*issueExternalCert(t, issuer, "web.shop.example"))
		if why := nodes[0].tryPeerRequest("10.0.8.1", nodes[1].self.UUID, web); !strings.Contains(why, "--peer-names") {
			t.Errorf("another machine of the company: %q", why)
		}
		third := env.startJoiner("n3", 3, certify)
		env.awaitSettled(nodes[0], nodes[1], third)
		third.stop()
		replacement := env.startJoiner("n4", 4, certify, func(c *Config) { c.Replace = "n3" })
		env.awaitSettled(nodes[0], nodes[1], replacement)
		must(t, replacement.reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{nodes[0].self.UUID, nodes[1].self.UUID}}))
		env.awaitSettled(replacement)
		for _, m := range nodes {
			select {
			case <-m.exited:
				must(t, m.err)
			case <-time.After(time.Minute):
				t.Fatalf("%s has left but is still running", m.cfg.Name)
			}
		}
		replacement.get("k", "v")
	})
}

func TestPeersReturnAfterAllCertificatesExpired(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		ca := env.newPeerCA(certifiedCluster)
		nodes := env.startCluster(2, twoPartitions, ca.certify, func(c *Config) {
			brief := certs.Validity{From: time.Now(), Until: time.Now().Add(10 * time.Second)}
			must(t, ca.issue(certs.RoleNode, c.Name, brief).Write(c.Certs, certs.RoleNode))
		})
		env.await("the nodes to disconnect", func() bool { return !allConnected(nodes[:1]) && !allConnected(nodes[1:]) })
		for _, m := range nodes {
			ca.certify(&Config{Name: m.cfg.Name})
		}
		env.awaitSettled(nodes...)
	})
}

// After a disaster, nodes with the old certificates bootstrap a new ring with the old cluster UUID.
//
//test:heavy
func TestRestoreIntoAnotherRingOfTheSameCertificates(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		ca := env.newPeerCA(certifiedCluster)
		env.useHTTPS(ca.Certificate, "localhost")
		old := env.startCluster(1, ca.certify, twoPartitions)[0]
		old.put("k", "v")
		dir, _ := old.backUp("backup", "")
		header, err := old.backups.Begin("")
		must(t, err)
		env.awaitSettled(old, env.startJoiner("n2", 2, ca.certify))
		rebuilt := env.startJoiner("n1", 3, twoPartitions, func(c *Config) { c.DataDir, c.Certs, c.Join = c.DataDir+"-anew", old.cfg.Certs, nil })
		env.awaitSettled(rebuilt)
		for _, m := range []*testNode{old, rebuilt} {
			if r, err := m.backups.Restore(t.Context(), header, backup.Options{}); err != nil || r.Foreign != (m == rebuilt) {
				t.Errorf("%s: foreign %v, %v", m.cfg.DataDir, r.Foreign, err)
			}
			m.restoreFrom(dir, backup.Options{}, "")
			m.get("k", "v")
		}
	})
}
