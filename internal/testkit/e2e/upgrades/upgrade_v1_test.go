package upgrades

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// Three nodes are upgraded and downgraded again, while clients write with and without /v1. During the upgrade,
// the test also sends the requests for which the two versions must cooperate, and switches to an N per zone.
func TestRollingUpgradeFromLatestRelease(t *testing.T) {
	t.Parallel()
	previous := latestRelease.newLab(t)
	nodes := lab.StartClusterWithBinary(t, previous, 3)
	// All nodes own every key of an ordinary bucket, so only the writes to this bucket are forwarded to another node.
	lab.AwaitCommandOutput(t, nodes[0], "", "props", "forwarded", "n_val=1")
	buckets := createBuckets(t, nodes[0])
	mustSend(t, nodes[0], http.StatusNoContent, "PUT", "/v1/buckets/joined/keys/k", `{"a":"x","b":"y"}`, "Content-Type", "application/json")
	lab.AwaitCommandOutput(t, nodes[0], "is ready", "index", "add", "joined", "ab_bin", "/a", "/b")
	addrs := []string{nodes[0].HTTP, nodes[1].HTTP, nodes[2].HTTP}
	w := e2e.StartCounterLoad(t, client.Config{Endpoints: addrs, Cooldown: 100 * time.Millisecond})
	stopOverwrites := startOverwrites(t, addrs)
	for i, n := range nodes {
		w.AwaitProgress(t)
		n.RestartWithBinary(t, lab)
		lab.AwaitCommandOutput(t, n, "healthy: all 3 members are up", "status", "--check")
		checkJoinedIndex(t, nodes)
		if i == len(nodes)-1 {
			break
		}
		upgraded, old := n, nodes[i+1]
		for _, pair := range [][2]*e2e.Node{{old, upgraded}, {upgraded, old}} {
			checkPutsAcrossNodes(t, "replicated", 1, pair[0], pair[1])
			checkPutsAcrossNodes(t, "forwarded", 6, pair[0], pair[1]) // The keys have different owners.
			checkBucketPages(t, buckets, pair)
		}
		checkPrefixDrop(t, old, upgraded)
		if i == 1 {
			switchToNPerZone(t, upgraded)
		}
	}

	for _, n := range nodes {
		w.AwaitProgress(t)
		n.RestartWithBinary(t, previous)
		lab.AwaitCommandOutput(t, n, "healthy: all 3 members are up", "status", "--check")
		checkJoinedIndex(t, nodes)
	}
	// The previous release would have turned the automatic types off if it had taken an upgraded member for an older one.
	mustSend(t, nodes[0], http.StatusOK, "GET", "/v1/types/sets/buckets/b/keys", "")

	w.AwaitProgress(t)
	t.Attr("upgrade", fmt.Sprintf("%d overwrites below /v1; %s", stopOverwrites(), w.StopAndVerify(t)))
}

// checkJoinedIndex waits for the index that a node rebuilds after a change of its release, and queries it at every node.
func checkJoinedIndex(t *testing.T, nodes []*e2e.Node) {
	t.Helper()
	for _, n := range nodes {
		lab.AwaitCommandOutput(t, n, "ready", "index", "list", "joined")
		if r := mustSend(t, n, http.StatusOK, "GET", "/v1/buckets/joined/index/ab_bin/x%7Cy", ""); !strings.Contains(r.Body, `["k"]`) {
			t.Errorf("the query at %s has returned %s", n.Name, r.Body)
		}
	}
}

// startOverwrites starts a client that keeps overwriting one key as the manual teaches: with a PUT below /v1 that has neither
// a context nor a request id. The next node must then return that value alone. The result stops the client, and returns the
// number of writes.
func startOverwrites(t *testing.T, addrs []string) (stop func() int) {
	const path = "/v1/buckets/overwritten/keys/k"
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	writes := 0
	wg.Go(func() {
		for ; ctx.Err() == nil; e2e.Sleep(ctx, 10*time.Millisecond) {
			value := strconv.Itoa(writes)
			if r, err := sendWithFailover(addrs, writes, "PUT", path, value); err != nil || r.Status != http.StatusNoContent {
				t.Errorf("overwrite %s: %+v, %v", value, r, err)
				return
			}
			writes++
			if r, err := sendWithFailover(addrs, writes, "GET", path, ""); err != nil || !hasOnlyValue(r, value) {
				t.Errorf("the read after overwrite %s: %+v, %v", value, r, err)
				return
			}
		}
	})
	stop = func() int { cancel(); wg.Wait(); return writes }
	t.Cleanup(func() { stop() })
	return stop
}

// hasOnlyValue reports whether a read has found the value, and no siblings.
func hasOnlyValue(r e2e.Response, value string) bool {
	return r.Status == http.StatusOK && r.Body == value
}

// checkPutsAcrossNodes checks that a PUT at one node replaces a value that was written at the other node, and that the
// second node recognizes the retry of a PUT that the first node has stored.
func checkPutsAcrossNodes(t *testing.T, bucket string, keys int, first, second *e2e.Node) {
	t.Helper()
	for key := range keys {
		path := fmt.Sprintf("/v1/buckets/%s/keys/%d", bucket, key)
		id := []string{"X-Cartwheel-Request-Id", client.NewRequestID()}
		for i, step := range []struct {
			node        *e2e.Node
			value, want string
			headers     []string
		}{
			{second, "earlier", "earlier", nil},
			{first, "retried", "retried", id},
			{second, "retried", "retried", id},
			{second, "later", "later", nil},
			{second, "retried", "later", id},
			{first, "retried", "later", id},
		} {
			mustSend(t, step.node, http.StatusNoContent, "PUT", path, step.value, step.headers...)
			if r, err := send(first.HTTP, "GET", path, ""); err != nil || !hasOnlyValue(r, step.want) {
				t.Fatalf("%s at %s, after step %d at %s: %+v (%v), want only %q", path, first.Name, i, step.node.Name, r, err, step.want)
			}
		}
	}
}

// createBuckets creates buckets with the prefix "paged", and returns their sorted names. Nodes store buckets by the length of
// their names, so the names have several lengths. They are also long, so that a node needs several requests to read a peer's names.
func createBuckets(t *testing.T, n *e2e.Node) (names []string) {
	t.Helper()
	for i := range 60 {
		name := fmt.Sprintf("paged%02d%s", i, strings.Repeat("x", 200+i%3))
		mustSend(t, n, http.StatusNoContent, "PUT", "/v1/buckets/"+name+"/keys/k", "v")
		names = append(names, name)
	}
	return names
}

// checkBucketPages pages through the buckets of createBuckets, and sends each continuation to the other node.
func checkBucketPages(t *testing.T, want []string, nodes [2]*e2e.Node) {
	t.Helper()
	const limit = 7
	var got []string
	query := url.Values{"prefix": {"paged"}, "limit": {strconv.Itoa(limit)}}
	for i := 0; len(got) <= len(want); i++ {
		var page struct {
			Buckets      []string
			Continuation string
		}
		r := mustSend(t, nodes[i%2], http.StatusOK, "GET", "/v1/buckets?"+query.Encode(), "")
		if err := json.Unmarshal([]byte(r.Body), &page); err != nil {
			t.Fatal(err)
		}
		if got = append(got, page.Buckets...); page.Continuation == "" {
			break
		}
		if len(page.Buckets) != limit {
			t.Fatalf("page %d at %s has %d buckets, want %d", i, nodes[i%2].Name, len(page.Buckets), limit)
		}
		query.Set("continuation", page.Continuation)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the pages that start at %s have %d buckets, want %d: %.7q", nodes[0].Name, len(got), len(want), got)
	}
}

// checkPrefixDrop checks that a drop with a prefix deletes only the keys with the prefix, at an old and at an upgraded node.
func checkPrefixDrop(t *testing.T, old, upgraded *e2e.Node) {
	t.Helper()
	bucket := "dropped-at-" + upgraded.Name
	keys := []string{"a-1", "a-2", "b-1"}
	for _, key := range keys {
		mustSend(t, old, http.StatusNoContent, "PUT", "/v1/buckets/"+bucket+"/keys/"+key, "v")
	}
	expectKeys := func(remaining ...string) {
		t.Helper()
		for _, key := range keys {
			status := http.StatusNotFound
			if slices.Contains(remaining, key) {
				status = http.StatusOK
			}
			for _, n := range []*e2e.Node{old, upgraded} {
				mustSend(t, n, status, "GET", "/v1/buckets/"+bucket+"/keys/"+key+"?r=all", "")
			}
		}
	}
	drop := []string{"bucket", "drop", bucket, "--prefix", "a-", "--yes"}
	dropAtOld := []string{"bucket", "drop", bucket, "--prefix", "a-1", "--yes", "--endpoint", old.HTTP}
	if _, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: dropAtOld}); code != 0 {
		t.Fatalf("the drop at %s exited with code %d", old.Name, code)
	}
	expectKeys("a-2", "b-1")

	if _, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: append(drop, "--endpoint", upgraded.HTTP)}); code != 0 {
		t.Fatalf("the drop at %s exited with code %d", upgraded.Name, code)
	}
	expectKeys("b-1")
}

// switchToNPerZone puts the three members into one zone with three replicas, and waits until the change has ended.
func switchToNPerZone(t *testing.T, n *e2e.Node) {
	t.Helper()
	lab.AwaitCommandOutput(t, n, "has started", "cluster", "commit", "--zone", "n1=a,n2=a,n3=a", "--n-per-zone", "3", "--yes")
	lab.AwaitCommandOutput(t, n, "no membership change", "cluster", "status")
}
