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

// companySigns returns an RSA key and a certificate without a cartwheel:// name: of a host, or without a dot of an authority.
// Without a signer that is a root.
func companySigns(t *testing.T, signer *certs.Bundle, name string) *certs.Bundle {
	key, err := rsa.GenerateKey(rand.Reader, 1024) // quick to make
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

// overHTTPS sends the requests of the tests' helpers to https://.
type overHTTPS struct{ *http.Transport }

func (o overHTTPS) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "https"
	return o.Transport.RoundTrip(r)
}

func (p *place) speakHTTPS(authority *x509.Certificate, host string) {
	tr := p.http.Transport.(*http.Transport)
	tr.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: host}
	tr.TLSClientConfig.RootCAs.AddCert(authority)
	p.http.Transport = overHTTPS{tr}
}

//test:heavy
func TestPeersOfACompanyJoinReplaceAndLeave(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		issuer := companySigns(t, companySigns(t, nil, "root"), "intermediate")
		p.speakHTTPS(issuer.Authorities[0], "db.shop.example")
		certify := func(c *Config) {
			c.Certs, c.PeerNames = filepath.Join(p.disks, "certs-"+c.Name), "n*.shop.example"
			must(t, companySigns(t, issuer, c.Name+".shop.example").Write(c.Certs, certs.RoleNode))
		}
		nodes := p.cluster(2, certify, twoPartitions)
		nodes[0].put("k", "v")
		web := visitor(*companySigns(t, issuer, "web.shop.example"))
		if why := nodes[0].visit("10.0.8.1", nodes[1].self.UUID, web); !strings.Contains(why, "--peer-names") {
			t.Errorf("another machine of the company: %q", why)
		}
		third := p.join("n3", 3, certify)
		p.settled(nodes[0], nodes[1], third)
		third.stop()
		heir := p.join("n4", 4, certify, func(c *Config) { c.Replace = "n3" })
		p.settled(nodes[0], nodes[1], heir)
		must(t, heir.reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{nodes[0].self.UUID, nodes[1].self.UUID}}))
		p.settled(heir)
		for _, m := range nodes {
			select {
			case <-m.ended:
				must(t, m.err)
			case <-time.After(time.Minute):
				t.Fatalf("%s has left and runs on", m.cfg.Name)
			}
		}
		heir.get("k", "v")
	})
}

func TestPeersReturnAfterAllCertificatesExpired(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		ca := p.peerCA(certifiedCluster)
		nodes := p.cluster(2, twoPartitions, ca.certify, func(c *Config) {
			brief := certs.Validity{From: time.Now(), Until: time.Now().Add(10 * time.Second)}
			must(t, ca.issue(certs.RoleNode, c.Name, brief).Write(c.Certs, certs.RoleNode))
		})
		p.await("the nodes to part", func() bool { return !together(nodes[:1]) && !together(nodes[1:]) })
		for _, m := range nodes {
			ca.certify(&Config{Name: m.cfg.Name})
		}
		p.settled(nodes...)
	})
}

// After a disaster the old certificates form a new ring with the old uuid.
func TestRestoreIntoAnotherRingOfTheSameCertificates(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		ca := p.peerCA(certifiedCluster)
		p.speakHTTPS(ca.Certificate, "localhost")
		old := p.cluster(1, ca.certify, twoPartitions)[0]
		old.put("k", "v")
		dir, _ := old.backUp("backup", "")
		header, err := old.backups.Begin("")
		must(t, err)
		p.settled(old, p.join("n2", 2, ca.certify))
		anew := p.join("n1", 3, twoPartitions, func(c *Config) { c.DataDir, c.Certs, c.Join = c.DataDir+"-anew", old.cfg.Certs, nil })
		p.settled(anew)
		for _, m := range []*machine{old, anew} {
			if r, err := m.backups.Restore(t.Context(), header, backup.Options{}); err != nil || r.Foreign != (m == anew) {
				t.Errorf("%s: foreign %v, %v", m.cfg.DataDir, r.Foreign, err)
			}
			m.restoreFrom(dir, backup.Options{}, "")
			m.get("k", "v")
		}
	})
}
