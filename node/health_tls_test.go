package node

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/monitor/health"
)

// If a running member's certificate is rejected, the advice must be to fix the certificate, and not to start the member
// or to check the network.
//
//test:heavy
func TestHealthExplainsRejectedCertificate(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		old, next := env.newPeerCA(certifiedCluster), env.newPeerCA(certifiedCluster)
		nodes := env.startCluster(3, old.certify)
		installCert := func(m *testNode, by peerCA, lasts time.Duration) {
			b := by.issue(certs.RoleNode, m.cfg.Name, certs.Validity{From: time.Now(), Until: time.Now().Add(lasts)})
			b.Authorities = append(b.Authorities, old.Certificate, next.Certificate)
			must(t, b.Write(m.cfg.Certs, certs.RoleNode))
			must(t, m.Reload(m.cfg))
		}
		wantFinding := func(m *testNode, kind string, words ...string) {
			t.Helper()
			first := m.monitor.Health(t.Context()).Findings[0]
			for _, w := range append(words, "; fix the certificates") {
				if first.Kind != kind || !strings.Contains(first.String(), w) {
					t.Errorf("%s finds %s: %s; want %s with %q", m.cfg.Name, first.Kind, first, kind, w)
				}
			}
		}

		installCert(nodes[1], old, 90*24*time.Hour)
		installCert(nodes[2], next, 90*24*time.Hour) // n1 does not trust this CA yet.
		time.Sleep(30 * time.Second)                 // sleep-ok: in the bubble of withTestEnv
		wantFinding(nodes[1], health.Link, "n1 rejects the connection with n3: ", "not in ca.crt")

		installCert(nodes[2], old, 5*time.Second)
		time.Sleep(45 * time.Second) // sleep-ok: in the bubble of withTestEnv
		wantFinding(nodes[0], health.Away, "n3 has been down", "rejects the connection with n3: ", "expired on 2000-01-01")
		wantFinding(nodes[2], health.Away, "rejects the connection with n3: ", "expired on 2000-01-01")
	})
}
