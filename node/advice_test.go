package node_test

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// wantAdvice checks whether the warning of a response has a text.
func wantAdvice(t *testing.T, resp nodetest.Response, text string, want bool) {
	t.Helper()
	if warning := resp.Header.Get("X-Cartwheel-Warning"); strings.Contains(warning, text) != want {
		t.Errorf("the response %v has the warning %q; want %q: %t", resp, warning, text, want)
	}
}

func TestEmptyContinuationGetsAdvice(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		for _, bucket := range []string{"/v1/buckets/b", "/buckets/b", "/v1/types/consistent/buckets/b"} {
			nodetest.WantContains(t, m.Want(400, "GET", bucket+"/keys?keys=true&continuation=", ""), "omit it for the first page")
		}
		nodetest.WantContains(t, m.Want(400, "GET", "/v1/buckets/b/index/f_bin/t?continuation=", ""), "omit it for the first page")
	})
}

func TestShortTimeoutNamesItsUnitWhenItExpires(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		m := nodes[0]
		m.Put("k", "v")
		wantAdvice(t, m.Want(200, "GET", "/v1/buckets/b/keys/k?timeout=60", ""), "milliseconds", false)

		env.Net.Partition([]string{m.Host()}, []string{nodes[1].Host(), nodes[2].Host()})
		defer env.Net.HealAll()
		for _, bucket := range []string{"/v1/buckets/b", "/buckets/b"} {
			for _, request := range []string{"GET /keys/k?r=3", "GET /keys/k?format=json", "PUT /keys/k?w=3", "DELETE /keys/k?w=3",
				"GET /keys?keys=true", "GET /index/f_bin/t?max_results=1"} {
				method, path, _ := strings.Cut(request, " ")
				wantAdvice(t, m.Want(503, method, bucket+path+"&timeout=2", "", nodetest.AsText...), "timeout=2000", true)
			}
		}
		wantAdvice(t, m.Want(503, "GET", "/v1/buckets/b/keys/k?timeout=100", ""), "milliseconds", false)
	})
}

func TestHabitsFromCassandraGetAdvice(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		const create = "/buckets/b/keys/k?if_not_exists=true"
		nodetest.WantContains(t, m.Want(400, "PUT", "/v1"+create, "v"), "If-None-Match")
		wantAdvice(t, m.Want(204, "PUT", create, "v", nodetest.AsText...), "If-None-Match", true)

		nodetest.WantContains(t, m.Want(400, "GET", "/v1/buckets/b/keys?start=a&end=z", ""), "/index/$key/FROM/TO")
		nodetest.WantContains(t, m.Want(200, "GET", "/v1/buckets/b/index/$key/a/z", ""), `"k"`)

		nodetest.WantContains(t, m.Want(404, "GET", "/v1/ring", ""), "/v1/cluster/ring")
		m.Want(200, "GET", "/v1/cluster/ring", "")
	})
}

func TestNewNodesThatReachEachOtherAskForExpect(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		start := func(name string, host int, isStaged bool) *nodetest.Node {
			cfg := env.Config(name, host, 3)
			cfg.Expect, cfg.Staged = 1, isStaged
			return env.Start(cfg)
		}
		wantExpect := func(m *nodetest.Node, want bool) {
			t.Helper()
			time.Sleep(10 * time.Second)
			if reason := m.Want(503, "GET", "/readyz", "").Body; strings.Contains(reason, "--expect") != want {
				t.Errorf("%s waits with %q; want --expect: %t", m.Config.Name, reason, want)
			}
		}

		first := start("n1", 1, false)
		wantExpect(first, false)

		wantExpect(start("n2", 2, false), true)
		wantExpect(first, true)
		wantExpect(start("n3", 3, true), false)
	})
}
