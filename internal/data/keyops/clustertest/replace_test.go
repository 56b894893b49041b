package clustertest

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/node"
)

// wantV1Values fails the test unless the replicas of v1Key together have exactly these values.
func wantV1Values(t *testing.T, m *nodetest.Node, values ...string) {
	t.Helper()
	status := 200
	if len(values) > 1 {
		status = 409
	}

	resp := m.Want(status, "GET", staged.V1Key+"?format=json&r=all", "")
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
			nodes[i%len(nodes)].Want(204, "PUT", staged.V1Key, fmt.Sprint(i), headers...)
			if got := nodes[(i+1)%len(nodes)].Want(200, "GET", staged.V1Key, "").Body; got != fmt.Sprint(i) {
				t.Fatalf("after write %d, the key has %s", i, got)
			}
		}
	})
}

func TestBurstOfPutsExceedsTheLimitOfSiblings(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.Storage.MaxSiblings = 5 })
		forEachLink(nodes, nodes, func(from, to string) { env.Net.SetLink(from, to, memnet.Link{Delay: 10 * time.Millisecond}) })

		var puts sync.WaitGroup
		for i := range 20 {
			var headers []string
			if i%2 == 0 {
				headers = []string{"X-Cartwheel-Request-Id", fmt.Sprintf("%032x", i+1), "X-Cartwheel-Attempt", "1"}
			}
			puts.Go(func() {
				if resp, err := nodes[i%3].Request("PUT", staged.V1Key, fmt.Sprint(i), headers...); err != nil || resp.Status != 204 {
					t.Errorf("put %d returned %v, %v", i, resp, err)
				}
			})
		}
		puts.Wait()

		nodes[0].Want(204, "PUT", staged.V1Key, "last")
		wantV1Values(t, nodes[1], "last")
	})
}

func TestBothSidesOfAPartitionReplaceAndSurvive(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Want(204, "PUT", staged.V1Key+"?w=3", "old")
		env.CutApart(nodes[:2], nodes[2:])
		nodes[0].Want(204, "PUT", staged.V1Key, "majority")
		start := time.Now() // The clock is simulated.
		nodes[2].Want(204, "PUT", staged.V1Key+"?w=1", "first")
		resp := nodes[2].Want(204, "PUT", staged.V1Key+"?w=1", "minority")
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
					m.Want(204, "PUT", staged.V1Key+query, fmt.Sprint(id), header, fmt.Sprintf("%032x", id), "X-Cartwheel-Attempt", "1")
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
				nodes[2].Want(204, "PUT", staged.V1Key+"?w=1", "later")
				put(nodes[2], "?w=1", 71)
				env.Net.HealAll()
				env.AwaitUp(nodes...)
				wantV1Values(t, nodes[0], "71", "later")
			})
		})
	}
}

// leaveFirstNodeStale runs writes that the first of three nodes misses, and then stops the third node.
func leaveFirstNodeStale(env *nodetest.Env, nodes []*nodetest.Node, writes func()) {
	env.AwaitInSync(nodes)
	nodetest.PauseRepair(nodes, true)
	env.CutApart(nodes[:1], nodes[1:])
	writes()
	time.Sleep(20 * time.Second) // The calls to the first node time out.
	env.Net.HealAll()
	env.AwaitUp(nodes...)
	nodes[2].Stop()
	env.AwaitDown(nodes[:2], nodes[2])
}

func TestReplaceAfterAPartialRead(t *testing.T) {
	retry := []string{"X-Cartwheel-Request-Id", strings.Repeat("1", 32), "X-Cartwheel-Attempt", "2", "Content-Type", "text/plain"}
	for name, test := range map[string]func(*testing.T, *nodetest.Env){
		"the quorum exceeds the cluster": func(t *testing.T, env *nodetest.Env) {
			m := env.StartCluster(1)[0]
			m.Put("k", "old")
			m.Want(204, "PUT", staged.V1Key+"?r=2", "new")
			wantV1Values(t, m, "new")
		},
		"the coordinator is stale": func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3)
			nodes[0].Want(204, "PUT", staged.V1Key+"?w=3", "1")
			leaveFirstNodeStale(env, nodes, func() { nodes[1].Want(204, "PUT", staged.V1Key, "2") })
			nodes[0].Want(204, "PUT", staged.V1Key+"?r=all", "3")
			nodes[1].Get("k", "3")
		},
		"the partition is new": func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3)
			env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host(), nodes[2].Host()})
			start := time.Now() // The clock is simulated.
			if nodes[0].Want(204, "PUT", staged.V1Key+"?w=1", "v"); time.Since(start) > 600*time.Millisecond {
				t.Errorf("the write took %v", time.Since(start))
			}
		},
		"only one store remembers the first attempt": func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3)
			leaveFirstNodeStale(env, nodes, func() {
				nodes[1].Want(204, "PUT", staged.V1Key, "first", retry...)
				for i := range 70 {
					nodes[1].Want(204, "PUT", staged.V1Key, "later", "Idempotency-Key", fmt.Sprint(i), "X-Cartwheel-Attempt", "2")
				}
			})
			nodes[0].Want(503, "PUT", staged.V1Key+"?r=all", "first", retry...)
			nodes[1].Get("k", "later")
		},
		"the last write wins": func(t *testing.T, env *nodetest.Env) {
			nodes := env.InPreferenceOrder(env.StartCluster(5), "b", "k")
			nodes[0].SetProps(204, "b", `{"allow_mult":false}`)
			env.AwaitMetadata(nodes)
			env.CutApart(nodes[:2], nodes[2:])
			nodes[2].Want(503, "PUT", staged.V1Key, "v", retry...)
			env.CutApart(nodes[2:3], nodes[3:])
			nodes[3].Want(503, "PUT", staged.V1Key, "v", "Idempotency-Key", "a")
		},
		"the retry goes to another zone": func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartDataCentres([]string{"a", "b"})
			nodes[0].Want(204, "PUT", staged.V1Key+"?w=all", "older")
			nodes[0].Want(204, "PUT", staged.V1Key, "old", "Idempotency-Key", "a")
			nodes[0].Want(200, "GET", staged.V1Key+"?r=all&read_repair=before", "") // The value reaches the other zone.
			wantV1Values(t, nodes[0], "old")
			env.CutApart(nodes[:3], nodes[3:])
			nodes[0].Want(204, "PUT", staged.V1Key, "first", retry...)
			nodes[3].Want(204, "PUT", staged.V1Key, "later")
			nodes[3].Want(204, "PUT", staged.V1Key, "first", nodetest.WithHeaders(nodetest.AsText, retry[:2]...)...)
			env.Net.HealAll()
			env.AwaitUp(nodes...)
			wantV1Values(t, nodes[0], "first", "later")
		},
		"the first attempt had no prefix": func(t *testing.T, env *nodetest.Env) {
			m := env.StartCluster(1)[0]
			m.Want(204, "PUT", "/buckets/b/keys/k", "first", retry...)
			m.Want(204, "PUT", staged.V1Key, "later")
			m.Want(204, "PUT", staged.V1Key, "first", retry...)
			wantV1Values(t, m, "later")
		},
	} {
		t.Run(name, func(t *testing.T) { nodetest.Run(t, test) })
	}
}

func TestV1WarnsThatARetryMayCountTwice(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[2].Stop()
		nodetest.WantContains(t, nodes[0].Want(503, "POST", "/v1/buckets/b/counters/c?w=3", "1"), "may count twice")
	})
}

func TestV1IndexesAndFeeds(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.Want(204, "PUT", "/v1/buckets/b/props", `{"indexes":{"city_bin":"/city"},"changes":"1h"}`)
		m.Want(204, "PUT", staged.V1Key, `{"a":1}`, "Content-Type", "application/json", "X-Cartwheel-Index-name_bin", "José")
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
		m.Want(204, "PUT", staged.V1Key, `[2]`, nodetest.AsJSON...)
		riak.Await(time.Minute, `"value":"[2]"`)
		v1.Await(time.Minute, `"json":[2]`)
	})
}
