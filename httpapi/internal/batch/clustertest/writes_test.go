package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// maxHold is how long quorum.Group lets a write wait for another one.
const maxHold = 10 * time.Millisecond

func wantEach(t *testing.T, results []string, text string) {
	t.Helper()
	for _, result := range results {
		if !strings.Contains(result, text) {
			t.Fatalf("a result lacks %s: %s", text, result)
		}
	}
}

// No kind of line keeps the group of writes waiting until its time limit.
func TestWritesOfABatchDoNotWaitInVain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		env.AwaitSettled(nodes...)
		keys := nodetest.NumberedKeys("k", 8)
		puts := linesFor("put", keys, `,"value":"v"`)
		send(nodes[0], batchPath, puts) // The first forwarded puts take another round trip.

		for name, others := range map[string][]string{
			"the same keys":   puts[:1],
			"gets":            linesFor("get", []string{"a", "b"}, ""),
			"missing keys":    linesFor("delete", []string{"a", "b"}, ""),
			"invalid lines":   linesFor("put", []string{"a", "b"}, `,"value":"v","context":"?"`),
			"a large value":   linesFor("put", []string{"large"}, fmt.Sprintf(`,"value":%q`, strings.Repeat("v", 100<<10))),
			"nothing besides": nil,
		} {
			start := time.Now()
			results := send(nodes[0], batchPath, slices.Concat(puts, others))
			if took := time.Since(start); took >= maxHold {
				t.Errorf("a batch of puts and %s took %v", name, took)
			}
			wantEach(t, results[:len(puts)], `"status":204`)
		}
	})
}

// Each put and each delete leaves a hint for an owner that has just been cut off, also if the write is forwarded.
func TestEachWriteOfABatchLeavesItsHint(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		env.AwaitSettled(nodes...)
		keys := nodetest.NumberedKeys("k", 300)
		wantEach(t, send(nodes[0], batchPath+"?w=all", linesFor("put", keys, `,"value":"old"`)), `"status":204`)

		others, lost := nodes[:4], nodes[4]
		env.CutApart(others, nodes[4:])
		lines := slices.Concat(linesFor("put", keys[:200], `,"value":"new"`), linesFor("delete", keys[200:], ""))
		wantEach(t, send(nodes[0], batchPath, lines), `"status":204`)

		hasHint := func(key string) bool {
			k := lost.StorageKey(key)
			k.Hint = lost.Self().UUID
			return slices.ContainsFunc(others, func(m *nodetest.Node) bool {
				hint, err := m.Store.Get(k)
				nodetest.Must(t, err)
				return !hint.Missing()
			})
		}
		for _, key := range keys {
			if lost.Owns(key) {
				env.Await("the hint for "+key, func() bool { return hasHint(key) })
			}
		}

		wantEach(t, send(nodes[1], batchPath, linesFor("get", keys[:200], "")), `"value":"new"`)
		wantEach(t, send(nodes[1], batchPath, linesFor("get", keys[200:], "")), `"status":404`)
	})
}
