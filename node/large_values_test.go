// With the race detector, a sync.Pool drops buffers at random.

//go:build !race

package node_test

import (
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// A large value is allocated once by each node that receives it, and never by a node that sends it.
// The limits leave room for rounding and for the growth of the request body, but not for another
// copy.
func TestLargeValuesAreNotCopiedNeedlessly(t *testing.T) {
	longtest.LeaveToCheck(t, "it counts the allocations of Go's libraries too")
	// Buffer pools are kept per processor, and garbage collections empty them.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 1024

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4)
		for _, size := range []int{100_000, 1_000_000} {
			key, value := fmt.Sprint(size), strings.Repeat("v", size)
			path, list := "/buckets/b/keys/"+key, env.InPreferenceOrder(nodes, "b", key)
			owner, other := list[0], list[3]
			nodes[0].SetProps(http.StatusNoContent, "b", `{"last_write_wins":true}`)
			env.Await("all nodes have the bucket's properties", func() bool {
				return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool { return m.BucketProp("b", "last_write_wins") != true })
			})
			put := func(m *nodetest.Node) {
				m.Want(http.StatusNoContent, "PUT", path+"?w=3", value, "Content-Type", "image/png")
			}
			get := func(m *nodetest.Node) {
				if m.Want(http.StatusOK, "GET", path, "").Body != value {
					t.Error("a GET returned a different value")
				}
			}
			for _, c := range []struct {
				name      string
				request   func(*nodetest.Node)
				node      *nodetest.Node
				receivers float64
			}{
				{"PUT to an owner", put, owner, 3},
				{"PUT to another node", put, other, 4},
				{"GET from an owner", get, owner, 0},
				{"GET from another node", get, other, 1},
			} {
				c.request(c.node) // fills the buffer pools
				before := requestPathAllocations()
				c.request(c.node)
				copies := float64(requestPathAllocations()-before) / float64(size)
				if copies < c.receivers || copies > c.receivers+0.6 {
					t.Errorf("%s: %.2f bytes were allocated for each of %d bytes, want about %.0f", c.name, copies, size, c.receivers)
				}
			}
		}
	})
}

// requestPathAllocations waits until the nodes are idle, and returns how many bytes the heap profile
// attributes to the packages between the client's socket and the store.
func requestPathAllocations() (bytes int64) {
	synctest.Wait()
	runtime.GC() // publishes the profile
	var records []runtime.MemProfileRecord
	n, complete := runtime.MemProfile(nil, true)
	for !complete {
		records = make([]runtime.MemProfileRecord, n+100)
		n, complete = runtime.MemProfile(records, true)
	}
	for _, r := range records[:n] {
		if r.AllocBytes >= r.AllocObjects*4096 && isOnRequestPath(r.Stack()) {
			bytes += r.AllocBytes
		}
	}
	return bytes
}

// isOnRequestPath reports whether the innermost of this module's functions in a stack belongs to the
// request path. Package vclock is skipped, because the store uses it too.
func isOnRequestPath(stack []uintptr) bool {
	packages := []string{"internal/server/", "httpapi", "quorum", "internal/data/replica", "internal/cluster"}
	for frames := runtime.CallersFrames(stack); ; {
		frame, more := frames.Next()
		if name, ok := strings.CutPrefix(frame.Function, "cartwheel/"); ok && !strings.HasPrefix(name, "vclock") {
			return slices.ContainsFunc(packages, func(p string) bool { return strings.HasPrefix(name, p) })
		}
		if !more {
			return false
		}
	}
}
