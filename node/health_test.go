package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/monitor/status"
)

// verdict asks a node how the cluster is.
func (m *machine) verdict() (v health.Verdict) {
	m.p.t.Helper()
	var page struct{ Verdict *health.Verdict }
	if err := json.Unmarshal([]byte(m.want(http.StatusOK, "GET", "/cluster", "").body), &page); err != nil || page.Verdict == nil {
		m.p.t.Fatalf("%s: /cluster has no verdict: %v", m.cfg.Name, err)
	}
	return *page.Verdict
}

// kinds are the kinds of the findings with the members that they are about.
func kinds(v health.Verdict) string {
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
	inPlace(t, func(t *testing.T, p *place) {
		var free atomic.Int64
		free.Store(1 << 40)
		nodes := p.cluster(4, func(c *Config) {
			if c.Name == "n2" {
				c.Storage.FreeBytes = free.Load
			}
		})
		well := func() bool {
			for _, n := range nodes {
				if n.verdict().State != health.Well {
					return false
				}
			}
			return true
		}
		p.await("all to be well", well)
		said := func(line string, times int) {
			t.Helper()
			if n := strings.Count(p.logs.String(), line); n != times {
				t.Errorf("the log has %q %d times, want %d", line, n, times)
			}
		}
		said(`level=INFO msg="ready: the node serves clients"`, 4)

		free.Store(200 << 20)
		p.await("the disk to be told of", func() bool { return kinds(nodes[0].verdict()) == "disk n2" })
		said(`level=WARN msg="the disk is nearly full`, 1)
		free.Store(1 << 20)
		p.await("the fence to be told of", func() bool { return kinds(nodes[3].verdict()) == "fenced n2" })
		time.Sleep(10 * time.Second)
		if text := nodes[0].verdict().Text; !strings.Contains(text, "UTC): the disk of ") || !strings.Contains(text, " needed); enlarge its disk, or remove files") {
			t.Errorf("the fence reads %q", text)
		}
		said(`level=WARN msg="a member is read-only" node=n1 member=n2`, 1)
		said(`level=WARN msg="the disk is full`, 1)

		p.net.Pause("10.0.0.3")
		time.Sleep(status.CacheTTL)
		start := time.Now()
		if got := kinds(nodes[0].verdict()); got != "silent n3, fenced n2" || time.Since(start) > 2*time.Second {
			t.Errorf("after %v beside a node that stands still the verdict is %q", time.Since(start), got)
		}
		p.await("the member to be away", func() bool { return strings.HasPrefix(kinds(nodes[0].verdict()), "away n3") })
		time.Sleep(10*time.Minute + 30*time.Second)
		if v := nodes[0].verdict(); !strings.Contains(v.Text, "n3 has been down for 10 min (since 2000-01-01 00:00:") {
			t.Errorf("the absence reads %q", v.Text)
		}
		said(`level=WARN msg="a member is down" node=n1 member=n3`, 1)
		p.net.Resume("10.0.0.3")
		free.Store(1 << 40)
		p.await("all to be well again", func() bool { return together(nodes) && well() })
		time.Sleep(2 * time.Second) // Member states are logged once a second.
		said(`level=INFO msg="a member is healthy again" node=n1 member=n3`, 1)
	})
}

// A machine comes back with an empty disk before gossip has marked it as down. The responses of its new node must not
// count as those of the old member.
func TestHealthIsDegradedWhenAnotherNodeHasMemberAddress(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		p.await("all to be well", func() bool { return nodes[0].verdict().State == health.Well })
		p.net.Pause("10.0.0.3") // The other members must not receive its leave message.
		nodes[2].transport.Close()
		p.net.Resume("10.0.0.3")
		nodes[2].stop()
		p.join("n4", 3, func(c *Config) { c.Replace = "n3" })
		for range 5 {
			time.Sleep(status.CacheTTL)
			if v := nodes[0].verdict(); v.State != health.Trouble {
				t.Fatalf("the verdict is %q", v.Text)
			}
		}
	})
}
