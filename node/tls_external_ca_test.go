package node_test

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
	"cartwheel/internal/server/auth"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// issueExternalCert returns an RSA key and a certificate without a cartwheel:// name, as an
// external CA would issue it. A name with a dot gets a host certificate, and any other name a CA
// certificate. A nil signer creates a root CA.
func issueExternalCert(t *testing.T, signer *certs.Bundle, name string) *certs.Bundle {
	key, err := rsa.GenerateKey(rand.Reader, 1024) // small, so that it is quick to generate
	nodetest.Must(t, err)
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
	nodetest.Must(t, err)
	c, err = x509.ParseCertificate(der)
	nodetest.Must(t, err)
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
func useHTTPS(env *nodetest.Env, authority *x509.Certificate, host string) {
	tr := env.HTTP.Transport.(*http.Transport)
	tr.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: host}
	tr.TLSClientConfig.RootCAs.AddCert(authority)
	env.HTTP.Transport = httpsTransport{tr}
}

func TestMembershipChangesWithExternalCA(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		issuer := issueExternalCert(t, issueExternalCert(t, nil, "root"), "intermediate")
		useHTTPS(env, issuer.Authorities[0], "db.shop.example")
		certify := func(c *node.Config) {
			c.Certs, c.PeerNames, c.Auth = filepath.Join(env.Dir, "certs-"+c.Name), "n*.shop.example", auth.Off
			nodetest.Must(t, issueExternalCert(t, issuer, c.Name+".shop.example").Write(c.Certs, certs.RoleNode))
		}
		nodes := env.StartCluster(2, certify, nodetest.TwoPartitions)
		nodes[0].Put("k", "v")
		web := fakeTrust(*issueExternalCert(t, issuer, "web.shop.example"))
		if why := tryPeerRequest(nodes[0], "10.0.8.1", nodes[1].Self().UUID, web); !strings.Contains(why, "--peer-names") {
			t.Errorf("another machine of the company: %q", why)
		}
		third := env.StartJoiner("n3", 3, certify)
		env.AwaitSettled(nodes[0], nodes[1], third)
		third.Stop()
		replacement := env.StartJoiner("n4", 4, certify, func(c *node.Config) { c.Replace = "n3" })
		env.AwaitSettled(nodes[0], nodes[1], replacement)
		nodetest.Must(t, replacement.Reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{nodes[0].Self().UUID, nodes[1].Self().UUID}}))
		env.AwaitSettled(replacement)
		for _, m := range nodes {
			select {
			case <-m.Exited:
				nodetest.Must(t, m.Err)
			case <-time.After(time.Minute):
				t.Fatalf("%s has left but is still running", m.Config.Name)
			}
		}
		replacement.Get("k", "v")
	})
}

func TestPeersReturnAfterAllCertificatesExpired(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		ca := newPeerCA(env, certifiedCluster)
		nodes := env.StartCluster(2, nodetest.TwoPartitions, ca.certify, func(c *node.Config) {
			brief := certs.Validity{From: time.Now(), Until: time.Now().Add(10 * time.Second)}
			nodetest.Must(t, ca.issue(certs.RoleNode, c.Name, brief).Write(c.Certs, certs.RoleNode))
		})
		env.Await("the nodes to disconnect", func() bool { return !nodetest.AllConnected(nodes[:1]) && !nodetest.AllConnected(nodes[1:]) })
		for _, m := range nodes {
			ca.certify(&node.Config{Name: m.Config.Name})
		}
		env.AwaitSettled(nodes...)
	})
}

// After a disaster, nodes with the old certificates bootstrap a new ring with the old cluster UUID.
func TestRestoreIntoAnotherRingOfTheSameCertificates(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		ca := newPeerCA(env, certifiedCluster)
		useHTTPS(env, ca.Certificate, "localhost")
		old := env.StartCluster(1, ca.certify, nodetest.TwoPartitions)[0]
		old.Put("k", "v")
		dir, _ := old.BackUp("backup", "")
		header, err := old.Backups().Begin("")
		nodetest.Must(t, err)
		env.AwaitSettled(old, env.StartJoiner("n2", 2, ca.certify))
		rebuilt := env.StartJoiner("n1", 3, nodetest.TwoPartitions, func(c *node.Config) {
			c.DataDir, c.Certs, c.Auth, c.Join = c.DataDir+"-anew", old.Config.Certs, auth.Off, nil
		})
		env.AwaitSettled(rebuilt)
		for _, m := range []*nodetest.Node{old, rebuilt} {
			if r, err := m.Backups().Restore(t.Context(), header, backup.Options{}); err != nil || r.Foreign != (m == rebuilt) {
				t.Errorf("%s: foreign %v, %v", m.Config.DataDir, r.Foreign, err)
			}
			m.RestoreFrom(dir, backup.Options{}, "")
			m.Get("k", "v")
		}
	})
}
