package node_test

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
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// fetchHealth returns the health summary from the node's /cluster route.
func fetchHealth(m *nodetest.Node) (v health.Summary) {
	m.Env.T.Helper()
	var page struct{ Verdict *health.Summary }
	if err := json.Unmarshal([]byte(m.Want(http.StatusOK, "GET", "/cluster", "").Body), &page); err != nil || page.Verdict == nil {
		m.Env.T.Fatalf("%s: /cluster has no health summary: %v", m.Config.Name, err)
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
func TestHealthReportsProblemsOfOtherMembers(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var free atomic.Int64
		free.Store(1 << 40)
		nodes := env.StartCluster(4, func(c *node.Config) {
			if c.Name == "n2" {
				c.Storage.FreeBytes = free.Load
			}
		})
		allHealthy := func() bool {
			for _, n := range nodes {
				if fetchHealth(n).State != health.Healthy {
					return false
				}
			}
			return true
		}
		env.Await("all nodes to be healthy", allHealthy)
		wantLogged := func(line string, times int) {
			t.Helper()
			if n := strings.Count(env.Logs.String(), line); n != times {
				t.Errorf("the log has %q %d times, want %d", line, n, times)
			}
		}
		wantLogged(`level=INFO msg="ready: the node serves clients"`, 4)

		free.Store(200 << 20)
		env.Await("the nearly full disk to be reported", func() bool { return findingKinds(fetchHealth(nodes[0])) == "disk n2" })
		wantLogged(`level=WARN msg="the disk is nearly full`, 1)
		free.Store(1 << 20)
		env.Await("read-only mode to be reported", func() bool { return findingKinds(fetchHealth(nodes[3])) == "fenced n2" })
		time.Sleep(10 * time.Second)
		if text := fetchHealth(nodes[0]).Text; !strings.Contains(text, "UTC): the disk of ") || !strings.Contains(text, " needed); enlarge its disk, or remove files") {
			t.Errorf("the finding for read-only mode is %q", text)
		}
		wantLogged(`level=WARN msg="a member is read-only" node=n1 member=n2`, 1)
		wantLogged(`level=WARN msg="the disk is full`, 1)

		env.Net.Pause("10.0.0.3")
		time.Sleep(status.CacheTTL)
		start := time.Now()
		if got := findingKinds(fetchHealth(nodes[0])); got != "silent n3, fenced n2" || time.Since(start) > 2*time.Second {
			t.Errorf("with a paused node, the health check took %v and found %q", time.Since(start), got)
		}
		env.Await("the member to be marked as down", func() bool { return strings.HasPrefix(findingKinds(fetchHealth(nodes[0])), "away n3") })
		time.Sleep(2*time.Minute + 30*time.Second)
		if v := fetchHealth(nodes[0]); !strings.Contains(v.Text, "n3 has been down for 2 min (since 2000-01-01 00:00:") {
			t.Errorf("the finding for the down member is %q", v.Text)
		}
		wantLogged(`level=WARN msg="a member is down" node=n1 member=n3`, 1)
		env.Net.Resume("10.0.0.3")
		free.Store(1 << 40)
		env.Await("all nodes to be healthy again", func() bool { return nodetest.AllConnected(nodes) && allHealthy() })
		time.Sleep(2 * time.Second) // Member states are logged once a second.
		wantLogged(`level=INFO msg="a member is healthy again" node=n1 member=n3`, 1)
	})
}

// A machine comes back with an empty disk before gossip has marked it as down. The responses of its new node must not
// count as those of the old member.
func TestHealthIsDegradedWhenAnotherNodeHasMemberAddress(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		env.Await("all nodes to be healthy", func() bool { return fetchHealth(nodes[0]).State == health.Healthy })
		env.Net.Pause("10.0.0.3") // The other members must not receive its leave message.
		nodes[2].Transport.Close()
		env.Net.Resume("10.0.0.3")
		nodes[2].Stop()
		env.StartJoiner("n4", 3, func(c *node.Config) { c.Replace = "n3" })
		for range 5 {
			time.Sleep(status.CacheTTL)
			if v := fetchHealth(nodes[0]); v.State != health.Degraded {
				t.Fatalf("the health summary is %q", v.Text)
			}
		}
	})
}

// If a running member's certificate is rejected, the advice must be to fix the certificate, and not to start the member
// or to check the network.
func TestHealthExplainsRejectedCertificate(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		old, next := newPeerCA(env, certifiedCluster), newPeerCA(env, certifiedCluster)
		nodes := env.StartCluster(3, old.certify)
		installCert := func(m *nodetest.Node, by peerCA, lasts time.Duration) {
			b := by.issue(certs.RoleNode, m.Config.Name, certs.Validity{From: time.Now(), Until: time.Now().Add(lasts)})
			b.Authorities = append(b.Authorities, old.Certificate, next.Certificate)
			nodetest.Must(t, b.Write(m.Config.Certs, certs.RoleNode))
			nodetest.Must(t, m.Reload(m.Config))
		}
		wantFinding := func(m *nodetest.Node, kind string, words ...string) {
			t.Helper()
			first := m.Monitor.Health(t.Context()).Findings[0]
			for _, w := range append(words, "; fix the certificates") {
				if first.Kind != kind || !strings.Contains(first.String(), w) {
					t.Errorf("%s finds %s: %s; want %s with %q", m.Config.Name, first.Kind, first, kind, w)
				}
			}
		}

		installCert(nodes[1], old, 90*24*time.Hour)
		installCert(nodes[2], next, 90*24*time.Hour) // n1 does not trust this CA yet.
		env.Await("the rejection to be reported", func() bool {
			return strings.Contains(nodes[1].Monitor.Health(t.Context()).Text, "n1 rejects the connection with n3: ")
		})
		wantFinding(nodes[1], health.KindLink, "n1 rejects the connection with n3: ", "not in ca.crt")

		installCert(nodes[2], old, 5*time.Second)
		env.AwaitDown(nodes[:2], nodes[2])
		env.AwaitDown(nodes[2:], nodes[:2]...)
		time.Sleep(time.Second + status.CacheTTL) // A finding states no duration below one second.
		wantFinding(nodes[0], health.KindDown, "n3 has been down", "rejects the connection with n3: ", "expired on 2000-01-01")
		wantFinding(nodes[2], health.KindDown, "rejects the connection with n3: ", "expired on 2000-01-01")
	})
}
