package clustertest

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
)

// A key that is always renewed before it expires must be found, however late a slow client makes its line run.
func TestSlowClientFindsARenewedKey(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, keys := env.StartCluster(3), nodetest.NumberedKeys("k", 900)
		env.AwaitSettled(nodes...)
		send(nodes[0], batchPath+"?w=all", linesFor("put", keys, fmt.Sprintf(`,"value":%q`, strings.Repeat("v", 3000))))
		renew := func() string {
			return send(nodes[1], batchPath+"?w=all", linesFor("put", []string{"grouped", "separate"}, `,"value":"v","expires":"+2s","session":"new"`))[1]
		}
		var r struct{ Session string }
		nodetest.Must(t, json.Unmarshal([]byte(renew()), &r))
		lines := append(linesFor("get", append(keys, "grouped"), ""), linesFor("get", []string{"separate"}, fmt.Sprintf(`,"session":%q`, r.Session))...)
		resp, err := env.HTTP.Post("http://"+nodes[0].Self().HTTP+batchPath, "application/x-ndjson", strings.NewReader(strings.Join(lines, "\n")))
		nodetest.Must(t, err)
		defer resp.Body.Close()
		for range 5 {
			time.Sleep(500 * time.Millisecond) // The client does not read until the first version has expired.
			renew()
		}
		body, err := io.ReadAll(resp.Body)
		nodetest.Must(t, err)
		results := strings.Split(strings.TrimSpace(string(body)), "\n")
		if len(results) != len(lines) {
			t.Fatalf("%d lines have %d results", len(lines), len(results))
		}
		for _, result := range results[len(keys):] {
			if !strings.Contains(result, `"status":200`) {
				t.Errorf("the key has never expired, but its result is %s", result)
			}
		}
	})
}

// Each case runs once with grouping and once without, in clusters with the same history.
func TestSlowPeersCostGroupedGetsNoMoreThanOthers(t *testing.T) {
	for _, query := range []string{"r=quorum", "r=all", "timeout=100"} {
		t.Run(query, func(t *testing.T) {
			run := func(isGrouped bool) (took time.Duration, failed int) {
				nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
					nodes, grouped, lines := startWithKeys(env)
					measure(nodes[0], lines) // The coordinator learns the latency of its peers.
					if isGrouped {
						lines = grouped
					}
					for _, peer := range nodes[1:] {
						env.Net.SetLink(nodes[0].Host(), peer.Host(), memnet.Link{Delay: 8 * roundTrip})
					}
					start := time.Now()
					results := send(nodes[0], batchPath+"?"+query, lines[:2])
					took, failed = time.Since(start), strings.Count(strings.Join(results, ""), `"status":5`)
				})
				return took, failed
			}
			without, failedWithout := run(false)
			with, failedWith := run(true)
			if with > without+roundTrip/2 || failedWith > failedWithout {
				t.Errorf("with grouping, the batch took %v and %d lines failed; without, %v and %d", with, failedWith, without, failedWithout)
			}
		})
	}
}

func TestGroupedGetsEqualSeparateGetsWithEveryOption(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, keys := env.StartCluster(3), nodetest.NumberedKeys("k", 5)
		env.AwaitSettled(nodes...)
		const counterPath = "/v1/types/counters/buckets/b/batch"
		send(nodes[0], batchPath+"?w=all", linesFor("put", keys, `,"value":"v"`))
		for _, result := range send(nodes[0], counterPath+"?w=all", linesFor("update", keys, `,"update":{"increment":2}`)) {
			if !strings.Contains(result, `"status":20`) {
				t.Fatal(result)
			}
		}
		env.AwaitSettled(nodes...)
		gets := slices.Concat(linesFor("get", keys[:2], ""), []string{"{}", `{"op":"get","key":"k0","value":"v"}`}, linesFor("get", keys[2:], ""))
		compare := func(path string) {
			t.Helper()
			grouped := nodes[0].Want(200, "POST", path, strings.Join(gets, "\n"), "Idempotency-Key", "i").Body
			separate := ""
			for _, line := range gets {
				separate += nodes[0].Want(200, "POST", path, line, "Idempotency-Key", "i").Body
			}
			if grouped != separate {
				t.Errorf("%s\nwith grouping: %s\nwithout: %s", path, grouped, separate)
			}
		}
		for _, query := range []string{"", "r=1", "r=all", "pr=3", "consistency=session", "r=local_quorum", "timeout=0", "notfound_ok=false", "node_confirms=3"} {
			compare(batchPath + "?" + query)
			compare(counterPath + "?" + query)
		}
		nodetest.WantContains(t, nodes[0].Want(200, "DELETE", "/v1/buckets/b?confirm=b", ""), `"dropped":5`)
		compare(batchPath)
	})
}

// A large message takes longer than the single reads from which the hedge delay is estimated.
func TestLargestMessageOfGroupedGets(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, keys := env.StartCluster(3), nodetest.NumberedKeys(strings.Repeat("k", 4000), 1000)
		env.AwaitSettled(nodes...)
		send(nodes[0], batchPath+"?w=all", linesFor("put", keys, `,"value":"v"`))
		if took, calls := measure(nodes[0], linesFor("get", keys, "")); calls > 100 {
			t.Errorf("the gets took %v and %d messages", took, calls)
		}
	})
}

func TestEachGetCountsOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, gets, separate := startWithKeys(env)
		measure(nodes[0], separate) // The coordinator learns the latency of its peers.
		before := nodes[0].Coordinator().Stats().Gets
		measure(nodes[0], slices.Concat(gets, gets))
		if counted := nodes[0].Coordinator().Stats().Gets - before; counted != 200 {
			t.Errorf("200 gets were counted as %d", counted)
		}
	})
}
