package bench

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

// Each kind of write has its own figures, and only the load below /v1 uses the bucket with the default properties.
func TestRunMeasuresBothWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const readTime = 10 * time.Millisecond
		_, run, length := runOnNewCluster(t, 3, 30, func(cfg *Config, c *fakeCluster) {
			cfg.Matrix, cfg.For = "r=3,w=1 r=1,w=3", time.Second
			for _, n := range c.nodes {
				n.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
					if r.Method != http.MethodPut || !strings.HasPrefix(r.URL.Path, "/v1/") {
						return false
					}
					if !strings.Contains(r.URL.Path, "-n3-v1/keys/") || len(r.Header) != 2 { // Content-Type and Content-Length
						t.Errorf("PUT %s has the headers %v", r.URL, r.Header)
					}
					time.Sleep(readTime)
					return false
				}
			}
		})
		for _, c := range run.Cells {
			second := c.WithoutContext
			if second == nil || second.Seconds != length.Seconds()/4 || c.Seconds != length.Seconds() || run.Cluster.NoV1 {
				t.Fatalf("%s: %v s, and without a context %+v", c.Name, c.Seconds, second)
			}
			if with, without := c.Ops[2].Latency, second.Ops[2].Latency; fromMicros(with.Max) >= readTime || fromMicros(without.Min) < readTime {
				t.Errorf("%s: a put takes at most %v µs, and without a context at least %v µs", c.Name, with.Max, without.Min)
			}
		}
	})
}

func TestOnlyPlainWritesAreRepeatedWithoutContext(t *testing.T) {
	for name, want := range map[string]bool{"put": true, "ycsb-d": true, "get": false, "ycsb-f": false, "increment": false, CompareDataTypes: false} {
		if got := newRun(t, Config{Workload: name}).measuresV1(); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

// One older target is enough to leave out the writes without a context, because their figures would describe only some nodes.
func TestTargetWithoutV1(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, run, _ := runOnNewCluster(t, 3, 30, func(cfg *Config, c *fakeCluster) { cfg.Matrix, c.nodes[1].isOlder = "r=1 r=2", true })
		if !run.Cluster.NoV1 || len(run.Cells) != 2 {
			t.Fatalf("got %+v", run)
		}
		for _, c := range run.Cells {
			if c.WithoutContext != nil || c.Ops[0].Failed() > 0 {
				t.Errorf("%s: %+v, and without a context %+v", c.Name, c.Ops, c.WithoutContext)
			}
		}
	})
}
