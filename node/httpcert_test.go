package node

import (
	"crypto/x509"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cluster/membership"
)

func TestPeerNamesWithDotsAndCapitals(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		issuer := issueExternalCert(t, nil, "root")
		env.useHTTPS(issuer.Authorities[0], "db.shop.example")
		nodes := env.startCluster(2, twoPartitions, func(c *Config) {
			c.Name = strings.ToUpper(c.Name) + ".eu"
			c.Certs, c.PeerNames = filepath.Join(env.dir, "certs-"+c.Name), "n*.eu.shop.example"
			must(t, issueExternalCert(t, issuer, strings.ToLower(c.Name)+".shop.example").Write(c.Certs, "tls"))
		})
		env.awaitSettled(nodes...)
		impostor := issueExternalCert(t, issuer, "n1.eu.shop.example").Chain
		if r := nodes[0].trust.Check(impostor, nodes[1].self.UUID); r == nil || r.Reason != membership.ReasonWrongName {
			t.Errorf("the certificate of N1.eu was accepted for N2.eu: %v", r)
		}
		own, _ := nodes[1].certs.Own()
		if r := nodes[0].trust.Check([]*x509.Certificate{own}, nodes[1].self.UUID); r != nil {
			t.Errorf("the certificate of N2.eu was rejected: %v", r)
		}
	})
}

// A certificate that is valid for five minutes is healthy at first, and is reported again after each renewal.
func TestShortLivedHTTPCertificate(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		public, err := certs.NewAuthority(certifiedCluster, certs.Days(9))
		must(t, err)
		dir := filepath.Join(env.dir, "web")
		renew := func() {
			b, err := public.Issue(certs.RoleNode, "web", certs.Validity{From: time.Now(), Until: time.Now().Add(5 * time.Minute)}, "shop.example")
			must(t, err)
			must(t, b.Write(dir, "tls"))
		}
		renew()
		env.useHTTPS(public.Certificate, "shop.example")
		env.startCluster(1, twoPartitions, env.newPeerCA(certifiedCluster).certify, func(c *Config) {
			c.HTTPCert, c.HTTPKey = filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
		})
		wantText := func(path, want string) {
			t.Helper()
			if text := fetchText(env.http, "https://10.0.0.1:80"+path); !strings.Contains(text, want) {
				t.Errorf("%s lacks %q: %.2000s", path, want, text)
			}
		}
		const warning = "the HTTP certificate of n1 expires on"
		wantText("/metrics", `certificate_lifetime_seconds{kind="http"} 300`)
		for range 2 {
			time.Sleep(2 * filePollInterval) // sleep-ok: in the bubble of withTestEnv
			wantText("/cluster", `"state":"well"`)
			time.Sleep(265 * time.Second) // sleep-ok: in the bubble of withTestEnv
			wantText("/cluster", warning)
			renew()
		}
		if n := strings.Count(env.logs.String(), warning); n != 2 {
			t.Errorf("the log has %d warnings, want one for each certificate", n)
		}
	})
}
