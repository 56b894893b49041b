package api

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// changeProps sends a change of properties to a node, and fails the test unless the response has
// the given status.
func changeProps(t *testing.T, n *e2e.Node, path, props string, status int) {
	t.Helper()
	r, err := http.NewRequest(http.MethodPut, "http://"+n.HTTP+path, strings.NewReader(`{"props":`+props+`}`))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := lab.HTTP.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); resp.StatusCode != status || err != nil {
		t.Fatalf("PUT %s at %s: %d %s, %v", path, n.Name, resp.StatusCode, body, err)
	}
}

// checkPropsContain returns an error unless the properties at the path contain all the given JSON
// fragments.
func checkPropsContain(n *e2e.Node, path string, want ...string) error {
	body, err := lab.Get("http://" + n.HTTP + path)
	for _, text := range want {
		if err == nil && !strings.Contains(string(body), text) {
			err = fmt.Errorf("%s at %s has no %s: %s", path, n.Name, text, body)
		}
	}
	return err
}

// TestBucketTypesSurviveKills kills all nodes right after changes to a bucket type and to one of
// its buckets were acknowledged. Each node must have both changes when it restarts alone.
//
// Then the type changes while n3 is down, and the coordinator n1 is killed right after its
// response. When n3 returns, it must learn the change from n2.
func TestBucketTypesSurviveKills(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 3)
	const typ, bucket = "/types/kept/props", "/types/kept/buckets/b/props"
	changeProps(t, nodes[0], typ, `{"pw":1,"resolve":"union"}`, http.StatusNoContent)
	changeProps(t, nodes[1], bucket, `{"r":1}`, http.StatusNoContent)
	for _, n := range nodes {
		n.Signal(syscall.SIGKILL) // Signal all nodes before waiting for any of them.
	}
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		n.Start(t)
		n.AwaitReady(t)
		if err := checkPropsContain(n, bucket, `"active":true`, `"pw":1`, `"resolve":"union"`, `"r":1`); err != nil {
			t.Error(err)
		}
		n.Kill()
	}

	e2e.Restart(t, nodes[:2], nodes[:2]...)
	changeProps(t, nodes[0], typ, `{"pw":2}`, http.StatusNoContent)
	changeProps(t, nodes[0], "/types/late/props", `{}`, http.StatusNoContent)
	nodes[0].Kill()
	nodes[2].Start(t)
	nodes[2].AwaitReady(t)
	e2e.Eventually(t, e2e.ShortTimeout, "the node that was down has the change", func() error { return checkPropsContain(nodes[2], bucket, `"pw":2`, `"r":1`) })
	e2e.Eventually(t, e2e.ShortTimeout, "the node that was down has the new type", func() error { return checkPropsContain(nodes[2], "/types/late/buckets/b/props", `"active":true`) })
}
