package faults

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// expectedResponse is the response that a request must get. If text is not empty, it must equal the
// first line of the body.
type expectedResponse struct {
	status int
	text   string
}

var (
	wantFound  = expectedResponse{status: http.StatusOK}
	wantStored = expectedResponse{status: http.StatusNoContent}
)

func wantQuorumFailure(text string) expectedResponse {
	return expectedResponse{http.StatusServiceUnavailable, text}
}

// expectResponse sends a request for the object to node n, fails the test if the response differs
// from want, and returns the response.
func expectResponse(t *testing.T, o e2e.Object, n *e2e.Node, method, query, context string, want expectedResponse) e2e.Response {
	t.Helper()
	r, err := o.Do(n, method, query, context, "value of "+o.Key)
	if err != nil {
		t.Errorf("%s %s%s at %s: %v", method, o.Key, query, n.Name, err)
		return r
	}
	if r.Status != want.status || want.text != "" && (r.FirstLine() != want.text || !strings.HasSuffix(r.Body, "\n")) {
		t.Errorf("%s %s%s at %s: %d %q after %v, want %d %q", method, o.Key, query, n.Name, r.Status, r.Body, r.Latency.Round(time.Millisecond), want.status, want.text)
	}
	return r
}

// createObject writes a key to all replicas, in a bucket that is named after the test.
func createObject(t *testing.T, n *e2e.Node, key string) e2e.Object {
	t.Helper()
	o := e2e.Object{Bucket: strings.ReplaceAll(t.Name(), "/", "-"), Key: key, Client: lab.HTTP}
	expectResponse(t, o, n, http.MethodPut, "?w=all", "", wantStored)
	return o
}

// readModifyWrite reads an object and writes it back with the context of the read. The query and
// the expected response apply to the write.
func readModifyWrite(t *testing.T, o e2e.Object, n *e2e.Node, query string, want expectedResponse) e2e.Response {
	t.Helper()
	read := expectResponse(t, o, n, http.MethodGet, "", "", wantFound)
	return expectResponse(t, o, n, http.MethodPut, query, read.Context(), want)
}

// runWithAndWithoutFallbacks runs a test on a cluster of three nodes, where a key has no fallback
// nodes, and on a cluster of five nodes, where it has two.
func runWithAndWithoutFallbacks(t *testing.T, test func(t *testing.T, nodes []*e2e.Node)) {
	t.Helper()
	for _, n := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d nodes", n), func(t *testing.T) { test(t, lab.StartCluster(t, n)) })
	}
}

// With one owner down, requests with the default quorums succeed, and use a fallback node if there
// is one. Requests that need all owners fail.
func TestOneOwnerDown(t *testing.T) {
	t.Parallel()
	runWithAndWithoutFallbacks(t, testOneOwnerDown)
}

func testOneOwnerDown(t *testing.T, nodes []*e2e.Node) {
	o := createObject(t, nodes[0], "k")
	owners, fallbacks := nodes[0].Explain(t, o.Bucket, o.Key).OwnersAndFallbacks(nodes)
	owners[0].Kill()
	live := append(fallbacks, owners[1:]...)
	for _, n := range live {
		expectResponse(t, o, n, http.MethodGet, "", "", wantFound)
		readModifyWrite(t, o, n, "", wantStored)
		expectResponse(t, o, n, http.MethodGet, "?pr=all", "", wantQuorumFailure("PR-value unsatisfied: 2/3"))
	}
	if len(fallbacks) > 0 {
		for _, n := range live {
			if r := readModifyWrite(t, o, n, "?w=all", wantStored); !strings.Contains(r.Header.Get("X-Cartwheel-Receipt"), " primaries=2 fallbacks=1 ") {
				t.Errorf("the receipt of %s names no fallback: %v", n.Name, r.Header)
			}
			readModifyWrite(t, o, n, "?w=all&sloppy_quorum=false", wantQuorumFailure("W-value unsatisfied: 2/3"))
		}
	}
	for _, n := range live {
		readModifyWrite(t, o, n, "?pw=all", wantQuorumFailure("PW-value unsatisfied: 2/3"))
	}
}

// With two owners down, two fallback nodes still satisfy the default quorums, and the owners get
// the missed writes when they return.
func TestTwoOwnersDown(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 5)
	o := createObject(t, nodes[0], "k")
	owners, fallbacks := nodes[0].Explain(t, o.Bucket, o.Key).OwnersAndFallbacks(nodes)
	for _, n := range owners[:2] {
		n.Kill()
	}
	live := append(fallbacks, owners[2])
	for _, n := range live {
		expectResponse(t, o, n, http.MethodGet, "?pr=quorum", "", wantQuorumFailure("PR-value unsatisfied: 1/2"))
		expectResponse(t, o, n, http.MethodGet, "?pr=1", "", wantFound)
		readModifyWrite(t, o, n, "", wantStored)
		readModifyWrite(t, o, n, "?pw=quorum", wantQuorumFailure("PW-value unsatisfied: 1/2"))
	}
	e2e.Restart(t, nodes, owners[:2]...)
	e2e.Eventually(t, e2e.ShortTimeout, "the replicas are in sync", func() error { return nodes[0].Explain(t, o.Bucket, o.Key).CheckInSync() })
}

// The test pauses nodes, so that they are unresponsive but not yet known to be down, and then
// requests more replicas than the other nodes can provide. Each request must fail within its own
// timeout instead of the default timeout.
func TestRequestsTimeOutOnUnresponsiveNodes(t *testing.T) {
	t.Parallel()
	runWithAndWithoutFallbacks(t, testUnresponsiveNodes)
}

func testUnresponsiveNodes(t *testing.T, nodes []*e2e.Node) {
	const defaultTimeout = time.Minute // applies to a request without the timeout parameter
	o := createObject(t, nodes[0], "k")
	owners, live := nodes[0].Explain(t, o.Bucket, o.Key).OwnersAndFallbacks(nodes)
	unresponsive := owners // With five nodes, the two fallback nodes keep running.
	if len(live) == 0 {
		unresponsive, live = owners[2:], owners[:2]
	}
	for _, n := range unresponsive {
		n.Pause(t)
	}
	var wg sync.WaitGroup
	for _, n := range live {
		for method, query := range map[string]string{http.MethodGet: "?r=all&timeout=500", http.MethodPut: "?w=all&timeout=500"} {
			wg.Go(func() {
				// The coordinator detects the unresponsive nodes within a second or two, and then
				// reports an unsatisfied quorum instead of a timeout.
				r := expectResponse(t, o, n, method, query, "", expectedResponse{status: http.StatusServiceUnavailable})
				if line := r.FirstLine(); line != "request timed out" && !strings.Contains(line, "-value unsatisfied: ") {
					t.Errorf("%s at %s: %q", method, n.Name, line)
				}
				if r.Latency > defaultTimeout/2 {
					t.Errorf("%s at %s took %v, so its timeout parameter was ignored", method, n.Name, r.Latency)
				}
			})
		}
	}
	wg.Wait()
}

// A node misses a write while it is down. After a read with r=all, all replicas must have that
// write.
func TestMissedWriteIsRepaired(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 3)
	nodes[2].Kill()
	o := e2e.Object{Bucket: "missed", Key: "k", Client: lab.HTTP}
	expectResponse(t, o, nodes[0], http.MethodPut, "?w=1", "", wantStored)
	e2e.Restart(t, nodes, nodes[2])
	expectResponse(t, o, nodes[1], http.MethodGet, "?r=all", "", wantFound)
	e2e.Eventually(t, e2e.ShortTimeout, "every replica has the value", func() error {
		return nodes[1].Explain(t, o.Bucket, o.Key).CheckInSync()
	})
}

// A single remaining node cannot satisfy node_confirms=2, whatever W is.
func TestNodeConfirmsFailsWithOneNode(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 3)
	o := createObject(t, nodes[0], "k")
	for _, n := range nodes[1:] {
		n.Kill()
	}
	want := wantQuorumFailure("node_confirms-value unsatisfied: 1/2")
	expectResponse(t, o, nodes[0], http.MethodPut, "?node_confirms=2", "", want)
	expectResponse(t, o, nodes[0], http.MethodPut, "?node_confirms=2&w=1", "", want)
}
