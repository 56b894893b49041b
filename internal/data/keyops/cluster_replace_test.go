package keyops_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

const v1Key = "/v1/buckets/b/keys/k"

// wantV1Values fails the test unless the replicas of v1Key together have exactly these values.
func wantV1Values(t *testing.T, m *nodetest.Node, values ...string) {
	t.Helper()
	resp := m.Want(200, "GET", v1Key+"?format=json&r=all", "")
	for _, v := range values {
		nodetest.WantContains(t, resp, `"value":"`+v+`"`)
	}
	if strings.Count(resp.Body, `"value":`) != len(values) {
		t.Errorf("the key has %s, want %q", resp.Body, values)
	}
}

func TestPutWithoutContextReplaces(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4), "b", "k")
		for i := range 120 {
			if i == 60 {
				nodes[0].StopAbruptly()
				nodes = nodes[1:]
			}
			var headers []string
			if i%5 == 0 {
				headers = []string{"Idempotency-Key", fmt.Sprint(i)}
			}
			nodes[i%len(nodes)].Want(204, "PUT", v1Key, fmt.Sprint(i), headers...)
			if got := nodes[(i+1)%len(nodes)].Want(200, "GET", v1Key, "").Body; got != fmt.Sprint(i) {
				t.Fatalf("after write %d, the key has %s", i, got)
			}
		}
	})
}

func TestBothSidesOfAPartitionReplaceAndSurvive(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Want(204, "PUT", v1Key+"?w=3", "old")
		env.CutApart(nodes[:2], nodes[2:])
		nodes[0].Want(204, "PUT", v1Key, "majority")
		start := time.Now() // The clock is simulated.
		nodes[2].Want(204, "PUT", v1Key+"?w=1", "first")
		resp := nodes[2].Want(204, "PUT", v1Key+"?w=1", "minority")
		if took := time.Since(start); took > 100*time.Millisecond || !strings.Contains(resp.Header.Get("X-Cartwheel-Warning"), "missed its quorum") {
			t.Errorf("two writes took %v, and the second returned %v", took, resp)
		}
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		wantV1Values(t, nodes[0], "majority", "minority")
	})
}

func TestRetryWithoutContextSparesLaterWrites(t *testing.T) {
	for _, header := range []string{"X-Cartwheel-Request-Id", "Idempotency-Key"} {
		t.Run(header, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				put := func(m *nodetest.Node, query string, id int) {
					m.Want(204, "PUT", v1Key+query, fmt.Sprint(id), header, fmt.Sprintf("%032x", id), "X-Cartwheel-Attempt", "1")
				}
				for id := 1; id <= 70; id++ { // The object itself forgets the first ids.
					put(nodes[id%3], "", id)
					time.Sleep(time.Duration(max(0, 2-id)) * 2 * time.Minute) // The store's memory of recent writes forgets the first id too.
				}
				put(nodes[2], "", 1)
				wantV1Values(t, nodes[0], "70")

				// The isolated node has the later write, and knows nothing of the acknowledged attempt.
				env.CutApart(nodes[:2], nodes[2:])
				put(nodes[0], "", 71)
				nodes[2].Want(204, "PUT", v1Key+"?w=1", "later")
				put(nodes[2], "?w=1", 71)
				env.Net.HealAll()
				env.AwaitUp(nodes...)
				wantV1Values(t, nodes[0], "71", "later")
			})
		})
	}
}

func TestV1IndexesAndFeeds(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.Want(204, "PUT", "/v1/buckets/b/props", `{"indexes":{"city_bin":"/city"},"changes":"1h"}`)
		m.Want(204, "PUT", v1Key, `{"a":1}`, "Content-Type", "application/json", "X-Cartwheel-Index-name_bin", "José")
		m.WantKeys("/v1/buckets/b/index/city_bin/Rome", "")
		m.WantKeys("/v1/buckets/b/index/name_bin/nobody", "")
		m.WantKeys("/buckets/b/index/citty_bin/Rome", "")
		for _, query := range []string{"citty_bin/Rome", "citty_bin/Rome?stream=true", "age_num/1"} {
			nodetest.WantContains(t, m.Want(400, "GET", "/v1/buckets/b/index/"+query, ""), `"code":"unknown_index"`)
		}
		const byPattern = "/buckets/b/index/name_bin/A/z?term_regex=Jos.$"
		m.WantKeys("/v1"+byPattern, "k")
		if resp := m.Want(200, "GET", byPattern, ""); !strings.Contains(resp.Header.Get("X-Cartwheel-Warning"), "matches bytes") {
			t.Errorf("a pattern of bytes returns %v", resp)
		}

		// Watchers share the encodings of an event.
		riak, v1 := m.OpenFeed("GET", "/buckets/b/changes?values=true"), m.OpenFeed("GET", "/v1/buckets/b/changes?values=true")
		m.Want(204, "PUT", v1Key, `[2]`, nodetest.AsJSON...)
		riak.Await(time.Minute, `"value":"[2]"`)
		v1.Await(time.Minute, `"json":[2]`)
	})
}
