// Package clustertest tests what operators see of an overload, a partition or repeated outages, in simulated time.
package clustertest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// startSlowCluster starts nodes of which the first admits about ten writes per second.
func startSlowCluster(env *nodetest.Env, change ...func(*node.Config)) []*nodetest.Node {
	narrow := func(cfg *node.Config) {
		cfg.Admission.MaxRunning = 1
		cfg.Admission.MaxRequests = 8
	}
	nodes := env.StartCluster(3, append(change, narrow, nodetest.TwoPartitions)...)
	env.AwaitInSync(nodes)

	for _, other := range nodes[1:] {
		env.Net.SetLink(nodes[0].Host(), other.Host(), memnet.Link{Delay: 100 * time.Millisecond})
	}
	return nodes
}

// offerWrites sends 40 writes per second for three seconds, spread over the given number of keys.
// It returns how many of the writes were refused.
func offerWrites(t *testing.T, m *nodetest.Node, keys int) int64 {
	var refused atomic.Int64
	var clients sync.WaitGroup
	for i := range 120 {
		clients.Go(func() {
			resp, err := m.Request("PUT", fmt.Sprint("/buckets/b/keys/secret", i%keys), "v", nodetest.AsText...)
			isRefused := resp.Status == http.StatusServiceUnavailable && resp.Header.Get("X-Cartwheel-Refused") == "true"
			if isRefused {
				refused.Add(1)
			} else if resp.Status != http.StatusNoContent {
				t.Errorf("write %d: %v, %v", i, resp, err)
			}
		})
		time.Sleep(25 * time.Millisecond)
	}

	clients.Wait()
	return refused.Load()
}

// wantHealthyWithWarning checks that every node reports a healthy cluster with the given warning
// about refusals, which may be "".
func wantHealthyWithWarning(t *testing.T, nodes []*nodetest.Node, want string) {
	t.Helper()
	for _, m := range nodes {
		var cluster struct {
			Verdict health.Summary
			Risks   []health.Finding
		}
		body := m.Want(200, "GET", "/v1/cluster", "").Body
		nodetest.Must(t, json.Unmarshal([]byte(body), &cluster))

		got := ""
		for _, risk := range cluster.Risks {
			if risk.Kind == health.KindOverload || risk.Kind == health.KindHotKey {
				got += risk.What
			}
		}
		if got != want || cluster.Verdict.State != health.Healthy {
			t.Errorf("%s reports %q with the warning %q, want %q", m.Config.Name, cluster.Verdict.Text, got, want)
		}
		m.Want(200, "GET", "/readyz", "")
		m.Want(200, "GET", quorumCheck, "")
	}
}

func TestOperatorsSeeRefusals(t *testing.T) {
	for name, tc := range map[string]struct {
		keys                     int
		warning, metric, logLine string
	}{
		"overload": {
			keys:    120,
			warning: "requests are being refused because of an overload on n1 (writes)",
			metric:  "cartwheel_admission_refused_total",
			logLine: `refusing requests because of an overload.* kind=write\n`,
		},
		"hot key": {
			keys:    1,
			warning: "requests for a hot key are being refused on n1 (writes)",
			metric:  "cartwheel_admission_hot_key_refused_total",
			logLine: `refusing requests for a hot key.* kind=write type=default bucket=b\n`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startSlowCluster(env)
				refused := offerWrites(t, nodes[0], tc.keys)
				wantHealthyWithWarning(t, nodes, tc.warning)

				sample := fmt.Sprintf("%s{kind=\"write\"} %d\n", tc.metric, refused)
				nodetest.WantContains(t, nodes[0].Want(200, "GET", "/metrics", ""), sample)

				log := env.Logs.String()
				lines := regexp.MustCompile(tc.logLine).FindAllString(log, -1)
				if len(lines) != 1 || strings.Contains(log, "secret") {
					t.Errorf("want one log line like %q, and no key in the log", tc.logLine)
				}

				time.Sleep(11 * time.Second)
				wantHealthyWithWarning(t, nodes, "")
			})
		})
	}
}

func TestNodeWithoutAdmissionControlRefusesNothing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startSlowCluster(env, func(cfg *node.Config) { cfg.NoAdmissionControl = true })
		if refused := offerWrites(t, nodes[0], 120); refused != 0 {
			t.Errorf("%d writes were refused", refused)
		}

		wantHealthyWithWarning(t, nodes, "")
		if strings.Contains(nodes[0].Want(200, "GET", "/metrics", "").Body, "cartwheel_admission_") {
			t.Error("the node has metrics of the admission control")
		}
	})
}
