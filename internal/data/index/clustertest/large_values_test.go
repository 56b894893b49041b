package clustertest

import (
	"bytes"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

const largeValueBytes = 1_000_000

func putLargeValue(m *nodetest.Node, key, tags string, headers ...string) {
	headers = append(headers, "Content-Type", "text/plain", "X-Riak-Index-Tag_bin", tags)
	m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key+"?w=all", strings.Repeat("v", largeValueBytes), headers...)
}

// This test counts allocated bytes, so it must not run in parallel with others.
func TestQueryForKeysReadsNoLargeValue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"last_write_wins":true}`)
		putLargeValue(nodes[0], "twice", "a, d")
		putLargeValue(nodes[0], "replaced", "a")
		putLargeValue(nodes[0], "replaced", "b")
		putLargeValue(nodes[0], "annotated", "c", "X-Riak-Meta-Note", strings.Repeat("n", 6000))
		putLargeValue(nodes[0], "expired", "a", "X-Cartwheel-Expires", "+1s")
		time.Sleep(2 * time.Second)
		nodes[0].Stop()
		env.Restart(nodes, 0)
		env.AwaitInSync(nodes)
		nodes[0].WantKeys("/buckets/b/index/tag_bin/unused", "")

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		nodes[0].WantKeys("/buckets/b/index/tag_bin/a/z", "twice replaced annotated twice")
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated >= largeValueBytes {
			t.Errorf("the query has allocated %d bytes, which is more than one value", allocated)
		}
	})
}

func TestQueryFindsLargeSiblingsAndValues(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"allow_mult":true}`)
		putLargeValue(nodes[0], "siblings", "a")
		putLargeValue(nodes[1], "siblings", "c")
		putLargeValue(nodes[2], "single", "b")

		for _, m := range nodes {
			m.WantKeys("/buckets/b/index/tag_bin/a/z", "siblings single siblings")
			if resp := m.Want(http.StatusOK, "GET", "/buckets/b/index/tag_bin/b?values=true", ""); len(resp.Body) < largeValueBytes {
				t.Errorf("the response lacks the value: %.200s", resp.Body)
			}
		}

		nodes[0].SetProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
		nodes[0].WantKeys("/buckets/b/index/tag_bin/a/z", "single siblings")
	})
}

// The query has cached the record's terms when it reaches the second one.
func TestCorruptHeaderOfALargeValueHidesNoHit(t *testing.T) {
	for _, term := range []string{"term-1", "term-2"} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			m := env.StartCluster(1)[0]
			putLargeValue(m, "k", "term-1, term-2")
			nodetest.Must(t, filepath.WalkDir(m.Config.DataDir, func(path string, entry fs.DirEntry, err error) error {
				if err != nil || entry.IsDir() || !strings.Contains(path, "/blobs/") {
					return err
				}
				content, err := os.ReadFile(path)
				if err != nil {
					return err
				}
				return os.WriteFile(path, bytes.Replace(content, []byte(term), []byte("term-9"), 1), 0o600)
			}))

			m.Want(http.StatusServiceUnavailable, "GET", "/buckets/b/index/tag_bin/a/z", "")
		})
	}
}
