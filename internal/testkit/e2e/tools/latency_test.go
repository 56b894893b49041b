package tools

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/chaos/control"
	"cartwheel/internal/tools/devcluster"
)

// startDevCluster runs the supervisor of a local cluster in the test process until the test ends.
// It returns the arguments of the Config.Ready callback.
func startDevCluster(t *testing.T, cfg devcluster.Config) (controlURL string, state control.State) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	ready, exited := make(chan struct{}), make(chan struct{})
	cfg.Program, cfg.Data, cfg.Out, cfg.Logs = lab.Binary, t.TempDir(), io.Discard, t.Output()
	cfg.Flags = []string{"--partitions", "8", "--durability", "os", "--log-level", "warn", "--drain", "0"}
	cfg.Ready = func(url string, s control.State) {
		controlURL, state = url, s
		close(ready)
	}
	go func() {
		defer close(exited)
		if err := devcluster.Run(ctx, cfg); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() {
		stop()
		<-exited
	})
	select {
	case <-ready:
	case <-exited:
		t.Fatal("Run returned before the cluster was ready")
	}
	return controlURL, state
}

// A busy machine only makes requests slower, so this test checks lower bounds.
func TestQuorumsWaitForTheNetwork(t *testing.T) {
	controlURL, state := startDevCluster(t, devcluster.Config{Nodes: 3, Latency: "Regions", Chaos: true})
	if state.Latency != "regions" || len(state.Nodes) != 3 || len(state.Links) != 3 {
		t.Fatalf("Ready was called with %+v", state)
	}
	takesAtLeast := func(method, query string, least time.Duration) {
		t.Helper()
		var took time.Duration
		e2e.Eventually(t, e2e.ShortTimeout, method+" "+query+" succeeds", func() error {
			req, err := http.NewRequest(method, state.Nodes[0].URL()+"/buckets/b/keys/k?"+query, nil)
			if err != nil {
				return err
			}
			req.Header.Set("Content-Type", "text/plain")
			start := time.Now()
			resp, err := lab.HTTP.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if took = time.Since(start); resp.StatusCode >= http.StatusBadRequest {
				return fmt.Errorf("status %d", resp.StatusCode)
			}
			return nil
		})
		t.Attr(method+"?"+query, took.String())
		if took < least {
			t.Errorf("%s ?%s took %v, want at least %v", method, query, took, least)
		}
	}
	takesAtLeast(http.MethodPut, "w=3", 60*time.Millisecond)
	takesAtLeast(http.MethodPut, "w=2", 20*time.Millisecond)
	takesAtLeast(http.MethodGet, "r=3", 60*time.Millisecond)
	takesAtLeast(http.MethodGet, "r=2", 20*time.Millisecond)

	args := append(strings.Fields("chaos slow n3 200ms --jitter 20ms --chaos-url"), controlURL)
	if p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: args}); code != 0 {
		t.Fatalf("chaos slow: exit code %d: %s", code, p.Stderr.String())
	}
	takesAtLeast(http.MethodPut, "pw=3", 240*time.Millisecond)
}

// On slow links, gossip needs longer to find all members than the nodes need to become ready.
func TestDevIsReadyOnlyWhenAllMembersAreUp(t *testing.T) {
	_, state := startDevCluster(t, devcluster.Config{Nodes: 3, Latency: "300ms"})

	// Unlike /cluster, the metrics need no round trip, during which gossip could catch up.
	for _, n := range state.Nodes {
		resp, err := lab.HTTP.Get(n.URL() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		metrics, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}

		if !strings.Contains(string(metrics), `cartwheel_members{state="alive"} 3`) {
			t.Errorf("%s does not see all three members as up", n.Name)
		}
	}
}
