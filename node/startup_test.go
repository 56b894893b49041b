package node_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

// stoppedNodeWithTwoTables returns the configuration of a node that stores the value "kept" in the key "k".
func stoppedNodeWithTwoTables(env *nodetest.Env) node.Config {
	m := env.StartCluster(1)[0]
	m.Put("k", "kept")
	m.Stop()
	env.StartCluster(1)[0].Stop()
	return env.Config("n1", 1, 1)
}

func expectFromFirstNode(env *nodetest.Env, method, path string, status int, text string) {
	env.T.Helper()
	req, err := http.NewRequest(method, "http://10.0.0.1"+path, nil)
	nodetest.Must(env.T, err)
	resp, err := env.HTTP.Do(req)
	nodetest.Must(env.T, err)
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != status || !strings.Contains(string(body), text) {
		env.T.Errorf("%s %s: %d %q (%v), want %d %q", method, path, resp.StatusCode, body, err, status, text)
	}
}

func TestSlowStartIsLiveAndReportsProgress(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		cfg, steps := stoppedNodeWithTwoTables(env), 0
		cfg.Storage.Progress = func(storage.OpenProgress) error {
			steps++
			time.Sleep(5 * time.Second) // a slow disk
			expectFromFirstNode(env, "GET", "/livez", 200, "OK")
			expectFromFirstNode(env, "HEAD", "/v1/livez", 200, "")
			expectFromFirstNode(env, "GET", "/readyz", 503, "this node is not ready: it is starting")
			expectFromFirstNode(env, "PUT", "/v1/buckets/b/keys/k", 503, `"this node is not ready: it is starting`)
			return nil
		}
		var reports []string
		n, err := node.Open(t.Context(), cfg, func(status string) { reports = append(reports, status) })
		nodetest.Must(t, err)
		// Time that passes without progress causes no report.
		verifies := slices.ContainsFunc(reports, func(s string) bool { return strings.HasPrefix(s, "verifying tables, ") })
		if steps < 2 || len(reports) != steps || verifies == storage.Patched() {
			t.Errorf("%d steps were reported as %q", steps, reports)
		}
		ctx, stop := context.WithCancel(t.Context())
		exited := make(chan error)
		go func() { exited <- n.Run(ctx) }()
		env.Await("the node to be ready", func() bool { return n.Ready() == nil })
		expectFromFirstNode(env, "GET", "/buckets/b/keys/k", 200, "kept")
		stop()
		nodetest.Must(t, <-exited)
	})
}

func TestSlowStartCanBeInterrupted(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		cfg, steps := stoppedNodeWithTwoTables(env), 0
		cfg.Storage.Progress = func(storage.OpenProgress) error {
			steps++
			time.Sleep(5 * time.Second) // a slow disk
			return nil
		}
		ctx, stop := context.WithCancel(t.Context())
		if _, err := node.Open(ctx, cfg, func(string) { stop() }); !errors.Is(err, context.Canceled) || steps != 1 {
			t.Fatalf("after %d steps: %v", steps, err)
		}
		env.StartCluster(1)
		expectFromFirstNode(env, "GET", "/buckets/b/keys/k", 200, "kept")
		if strings.Contains(env.Logs.String(), "level=ERROR") {
			t.Error("the interruption has caused an error")
		}
	})
}
