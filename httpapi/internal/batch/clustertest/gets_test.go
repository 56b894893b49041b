// Package clustertest tests batches with complete nodes, in simulated time.
package clustertest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	batchPath = "/v1/buckets/b/batch"
	roundTrip = 10 * time.Millisecond
)

func send(m *nodetest.Node, path string, lines []string) []string {
	m.Env.T.Helper()
	results := strings.Split(strings.TrimSpace(m.Want(200, "POST", path, strings.Join(lines, "\n"), nodetest.AsBatch...).Body), "\n")
	if len(results) != len(lines) {
		m.Env.T.Fatalf("%d lines have %d results", len(lines), len(results))
	}
	return results
}

// linesFor returns one line for each key. fields starts with a comma unless it is empty.
func linesFor(op string, keys []string, fields string) (lines []string) {
	for _, key := range keys {
		lines = append(lines, fmt.Sprintf(`{"op":%q,"key":%q%s}`, op, key, fields))
	}
	return lines
}

// startWithKeys starts three nodes with 100 keys. It returns two batches that read all keys. The gets of the second batch
// have session tokens, and are therefore not grouped.
func startWithKeys(env *nodetest.Env) (nodes []*nodetest.Node, grouped, separate []string) {
	nodes = env.StartCluster(3)
	env.AwaitSettled(nodes...)
	for _, result := range send(nodes[0], batchPath+"?w=all", linesFor("put", nodetest.NumberedKeys("k", 100), `,"value":"v","session":"new"`)) {
		var r struct{ Key, Session string }
		nodetest.Must(env.T, json.Unmarshal([]byte(result), &r))
		grouped = append(grouped, linesFor("get", []string{r.Key}, "")...)
		separate = append(separate, linesFor("get", []string{r.Key}, fmt.Sprintf(`,"session":%q`, r.Session))...)
	}
	for _, peer := range nodes[1:] {
		env.Net.SetLink(nodes[0].Host(), peer.Host(), memnet.Link{Delay: roundTrip})
	}
	return nodes, grouped, separate
}

// measure sends gets that must find their values, and returns their duration and the node's calls to its peers.
func measure(m *nodetest.Node, lines []string) (took time.Duration, calls uint64) {
	m.Env.T.Helper()
	start, before := time.Now(), m.Transport.Stats().Calls
	for _, result := range send(m, batchPath, lines) {
		if !strings.Contains(result, `"value":"v"`) {
			m.Env.T.Fatalf("got %s", result)
		}
	}
	return time.Since(start), m.Transport.Stats().Calls - before
}

func TestGetsShareMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, grouped, separate := startWithKeys(env)
		wantTime, separateCalls := measure(nodes[0], separate)
		// Background tasks also call peers, so the best of several batches counts.
		fewest := separateCalls
		for range 10 {
			took, calls := measure(nodes[0], grouped)
			if fewest = min(fewest, calls); took >= 2*roundTrip {
				t.Errorf("the batch took %v, but %v without grouping", took, wantTime)
			}
		}
		t.Attr("messages", fmt.Sprint(fewest, " instead of ", separateCalls))
		if fewest > 2 || separateCalls < 100 {
			t.Errorf("100 gets took %d messages, and %d without grouping", fewest, separateCalls)
		}
	})
}

func TestFrozenPeerDelaysGroupedGetsNoMoreThanOthers(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, grouped, separate := startWithKeys(env)
		whileFrozen := func(lines []string) time.Duration {
			for range 20 { // Both measurements start with the same latency estimates.
				measure(nodes[0], grouped)
			}
			env.Net.Pause(nodes[2].Host())
			took, _ := measure(nodes[0], lines)
			env.Net.Resume(nodes[2].Host())
			time.Sleep(15 * time.Second) // The peer's average latency expires.
			return took
		}
		without, with := whileFrozen(separate), whileFrozen(grouped)
		t.Attr("durations", fmt.Sprint(with, " with grouping, ", without, " without"))
		if with > without || with < 2*roundTrip {
			t.Errorf("the batch took %v with grouping, and %v without", with, without)
		}
	})
}

// storeRandomKeys stores values, siblings, tombstones and expired values. Each version is missing on at most one owner,
// so every quorum has the same result.
func storeRandomKeys(env *nodetest.Env, nodes []*nodetest.Node, rng *rand.Rand, keys []string) {
	for _, key := range keys {
		var previous vclock.Object
		for version := range rng.IntN(4) {
			w := vclock.Write{Time: vclock.Time(version + 1), ContentType: "text/plain", Value: fmt.Append(nil, key, "/", version)}
			if rng.IntN(2) == 0 {
				w.Context = previous.Clock
			}
			switch rng.IntN(6) {
			case 0:
				w.Deleted, w.ContentType, w.Value = true, "", nil
			case 1:
				w.Expiry = time.Now().Add(-time.Second).UnixMilli()
			case 2:
				w.Expiry = time.Now().Add(time.Hour).UnixMilli()
			}
			previous = vclock.Record{Object: previous}.Put(w, vclock.NewActors(uint64(version+1))).Object
			owners := env.InPreferenceOrder(nodes, "b", key)[:3]
			if stale := rng.IntN(6); stale < 3 {
				owners = slices.Delete(owners, stale, stale+1)
			}
			env.StoreObject(ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}, previous, owners...)
		}
	}
}

func TestGroupedGetsEqualSeparateGets(t *testing.T) {
	for name, disturb := range map[string]func(env *nodetest.Env, nodes []*nodetest.Node){
		"healthy": func(*nodetest.Env, []*nodetest.Node) {},
		"down": func(env *nodetest.Env, nodes []*nodetest.Node) {
			nodes[1].Stop()
			env.AwaitDown(nodes[:1], nodes[1])
		},
		"recovering peer":        func(_ *nodetest.Env, nodes []*nodetest.Node) { nodes[1].Recovery.MarkAllRecovering() },
		"recovering coordinator": func(_ *nodetest.Env, nodes []*nodetest.Node) { nodes[0].Recovery.MarkAllRecovering() },
		"join": func(env *nodetest.Env, nodes []*nodetest.Node) {
			env.StartJoiner("n5", 5)
			env.Await("the join to start", func() bool { return nodes[0].View().Ring.Also() != nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes, keys := env.StartCluster(4), nodetest.NumberedKeys("k", 100)
				env.AwaitSettled(nodes...)
				nodetest.PauseRepair(nodes, true)
				storeRandomKeys(env, nodes, rand.New(rand.NewPCG(longtest.Seed(t), 0)), keys)
				disturb(env, nodes)
				// Only the first line for a key is grouped.
				gets := slices.Concat(linesFor("get", keys[:70], ""), linesFor("get", keys[70:], `,"session":"new"`))
				results := send(nodes[0], batchPath, slices.Concat(gets, gets))

				// The first read of a key repairs the stale replicas that it reports.
				staleCount := regexp.MustCompile(` stale=\d`)
				for i, result := range results {
					results[i] = staleCount.ReplaceAllString(result, "")
				}

				for i, grouped := range results[:len(keys)] {
					if separate := results[len(keys)+i]; grouped != separate || strings.Contains(grouped, `"status":5`) {
						t.Errorf("with grouping: %s\nwithout: %s", grouped, separate)
					}
				}
			})
		})
	}
}

func TestGetsKeepTheirOrderAmongWrites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, gets, _ := startWithKeys(env)
		keys := nodetest.NumberedKeys("k", 20)
		nodes[0].SetType(204, "cas", `{"consistent":true}`)
		env.AwaitMetadata(nodes)
		env.AwaitSettled(nodes...)
		const consistentPath = "/v1/types/cas/buckets/b/batch"
		send(nodes[0], consistentPath, linesFor("put", keys, `,"value":"v"`))
		for _, path := range []string{batchPath, consistentPath} {
			results := send(nodes[0], path, slices.Concat(gets[:20], linesFor("put", keys, `,"value":"w"`), gets[:20]))
			for i := range keys {
				if !strings.Contains(results[i], `"value":"v"`) || !strings.Contains(results[40+i], `"value":"w"`) {
					t.Errorf("%s: got %s before the put, and %s after it", path, results[i], results[40+i])
				}
			}
		}
	})
}
