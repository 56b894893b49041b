package node

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/monitor/status"
)

// fetchHealth returns the health summary from the node's /cluster route.
func (m *testNode) fetchHealth() (v health.Summary) {
	m.env.t.Helper()
	var page struct{ Verdict *health.Summary }
	if err := json.Unmarshal([]byte(m.want(http.StatusOK, "GET", "/cluster", "").body), &page); err != nil || page.Verdict == nil {
		m.env.t.Fatalf("%s: /cluster has no health summary: %v", m.cfg.Name, err)
	}
	return *page.Verdict
}

// findingKinds lists the kind and the member of each finding.
func findingKinds(v health.Summary) string {
	var all []string
	for _, f := range v.Findings {
		all = append(all, strings.TrimSpace(f.Kind+" "+f.Member))
	}
	return strings.Join(all, ", ")
}

// Every node reports the problems of another member within two seconds, and logs each problem once.
//
//test:heavy
func TestHealthReportsProblemsOfOtherMembers(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		var free atomic.Int64
		free.Store(1 << 40)
		nodes := env.startCluster(4, func(c *Config) {
			if c.Name == "n2" {
				c.Storage.FreeBytes = free.Load
			}
		})
		allHealthy := func() bool {
			for _, n := range nodes {
				if n.fetchHealth().State != health.Healthy {
					return false
				}
			}
			return true
		}
		env.await("all nodes to be healthy", allHealthy)
		wantLogged := func(line string, times int) {
			t.Helper()
			if n := strings.Count(env.logs.String(), line); n != times {
				t.Errorf("the log has %q %d times, want %d", line, n, times)
			}
		}
		wantLogged(`level=INFO msg="ready: the node serves clients"`, 4)

		free.Store(200 << 20)
		env.await("the nearly full disk to be reported", func() bool { return findingKinds(nodes[0].fetchHealth()) == "disk n2" })
		wantLogged(`level=WARN msg="the disk is nearly full`, 1)
		free.Store(1 << 20)
		env.await("read-only mode to be reported", func() bool { return findingKinds(nodes[3].fetchHealth()) == "fenced n2" })
		time.Sleep(10 * time.Second)
		if text := nodes[0].fetchHealth().Text; !strings.Contains(text, "UTC): the disk of ") || !strings.Contains(text, " needed); enlarge its disk, or remove files") {
			t.Errorf("the finding for read-only mode is %q", text)
		}
		wantLogged(`level=WARN msg="a member is read-only" node=n1 member=n2`, 1)
		wantLogged(`level=WARN msg="the disk is full`, 1)

		env.net.Pause("10.0.0.3")
		time.Sleep(status.CacheTTL)
		start := time.Now()
		if got := findingKinds(nodes[0].fetchHealth()); got != "silent n3, fenced n2" || time.Since(start) > 2*time.Second {
			t.Errorf("with a paused node, the health check took %v and found %q", time.Since(start), got)
		}
		env.await("the member to be marked as down", func() bool { return strings.HasPrefix(findingKinds(nodes[0].fetchHealth()), "away n3") })
		time.Sleep(10*time.Minute + 30*time.Second)
		if v := nodes[0].fetchHealth(); !strings.Contains(v.Text, "n3 has been down for 10 min (since 2000-01-01 00:00:") {
			t.Errorf("the finding for the down member is %q", v.Text)
		}
		wantLogged(`level=WARN msg="a member is down" node=n1 member=n3`, 1)
		env.net.Resume("10.0.0.3")
		free.Store(1 << 40)
		env.await("all nodes to be healthy again", func() bool { return allConnected(nodes) && allHealthy() })
		time.Sleep(2 * time.Second) // Member states are logged once a second.
		wantLogged(`level=INFO msg="a member is healthy again" node=n1 member=n3`, 1)
	})
}

// A machine comes back with an empty disk before gossip has marked it as down. The responses of its new node must not
// count as those of the old member.
func TestHealthIsDegradedWhenAnotherNodeHasMemberAddress(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		env.await("all nodes to be healthy", func() bool { return nodes[0].fetchHealth().State == health.Healthy })
		env.net.Pause("10.0.0.3") // The other members must not receive its leave message.
		nodes[2].transport.Close()
		env.net.Resume("10.0.0.3")
		nodes[2].stop()
		env.startJoiner("n4", 3, func(c *Config) { c.Replace = "n3" })
		for range 5 {
			time.Sleep(status.CacheTTL)
			if v := nodes[0].fetchHealth(); v.State != health.Degraded {
				t.Fatalf("the health summary is %q", v.Text)
			}
		}
	})
}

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
		time.Sleep(30 * time.Second)
		wantFinding(nodes[1], health.KindLink, "n1 rejects the connection with n3: ", "not in ca.crt")

		installCert(nodes[2], old, 5*time.Second)
		time.Sleep(45 * time.Second)
		wantFinding(nodes[0], health.KindDown, "n3 has been down", "rejects the connection with n3: ", "expired on 2000-01-01")
		wantFinding(nodes[2], health.KindDown, "rejects the connection with n3: ", "expired on 2000-01-01")
	})
}
