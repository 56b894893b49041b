package clustertest

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func onePartition(c *node.Config) { c.Partitions = 1 }

// wantMayMissWrites checks that a request either succeeds, or fails because it may miss writes. In that case, it must
// succeed with gaps if it is partial.
func wantMayMissWrites(t *testing.T, m *nodetest.Node, path string, want bool) {
	t.Helper()
	partialPath := path + "&partial=true"
	if !want {
		for _, path := range []string{path, partialPath} {
			if body := m.Want(http.StatusOK, "GET", path, "").Body; strings.Contains(body, `"gaps"`) {
				t.Errorf("%s has gaps: %s", path, body)
			}
		}
		return
	}

	nodetest.WantContains(t, m.Want(http.StatusServiceUnavailable, "GET", path, ""), "enough for a write quorum")
	if partial := m.Want(http.StatusOK, "GET", partialPath, ""); !strings.Contains(path, "backup") {
		nodetest.WantContains(t, partial, `"gaps":[{"partition":0,"reason":"`)
	}
}

// wantScansFail checks whether each kind of scan of a bucket fails because it may miss writes.
func wantScansFail(t *testing.T, m *nodetest.Node, bucket string, want bool) {
	t.Helper()
	for _, path := range []string{
		"/v1/buckets/B/keys?limit=9", "/v1/buckets/B/keys?values=true", "/buckets/B/keys?keys=stream", "/buckets/B/keys?keys=count",
		"/riak/B?keys=stream", "/buckets/B/index/$bucket/B?values=true", "/buckets/B/index/$key/a/z?stream=true",
		"/buckets/B/index/f_bin/a?max_results=9", "/v1/backup?partition=0&bucket=B",
	} {
		wantMayMissWrites(t, m, strings.ReplaceAll(path, "B", bucket), want)
	}

	drop := m.Want(http.StatusOK, "DELETE", "/v1/buckets/"+bucket+"?prefix=none&confirm="+bucket, "")
	if strings.Contains(drop.Body, `"code":"may_miss_writes"`) != want || strings.Contains(drop.Body, `"done"`) == want {
		t.Errorf("the drop in %s responded with %s; want it to fail: %v", bucket, drop.Body, want)
	}
}

// An owner and a fallback node acknowledge a write behind a network partition. The other side would
// miss that write, so its scans fail. A write with consistency=quorum is either refused or found.
func TestWriteOnUnreachableNodesMakesScansFail(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, onePartition), "b", "k")
		near, far := nodes[0], nodes[2]
		near.Put("old", "v")
		env.AwaitInSync(nodes)
		env.CutApart(nodes[:2], nodes[2:])

		far.Put("hidden", "v")
		near.Want(http.StatusNotFound, "GET", "/v1/buckets/b/keys/hidden?consistency=quorum", "")
		nodetest.WantContains(t, near.Want(http.StatusOK, "GET", "/v1/buckets/b/keys?partial=true", ""), `{"keys":["old"],"gaps"`)
		wantScansFail(t, near, "b", true)

		time.Sleep(2 * time.Second)
		drop := "/v1/buckets/b?confirm=b&before=" + time.Now().UTC().Format(time.RFC3339)
		nodetest.WantContains(t, near.Want(http.StatusOK, "DELETE", drop, ""), `"dropped":0,"kept":0,"error"`)
		nodetest.WantContains(t, near.Want(http.StatusOK, "DELETE", drop+"&partial=true", ""), `"dropped":1,"kept":0,"partial":true,"error"`)
		time.Sleep(time.Second)

		const strictKey = "/v1/buckets/b/keys/strict?consistency=quorum"
		far.Want(http.StatusServiceUnavailable, "PUT", "/v1/buckets/other/keys/k?consistency=quorum", "v")
		near.Want(http.StatusNoContent, "PUT", strictKey, "v")
		far.Want(http.StatusServiceUnavailable, "GET", strictKey, "")
		nodes[1].Want(http.StatusOK, "GET", strictKey, "")
		if lenient, _ := nodes[1].BackUp("lenient", ""); !slices.Equal(nodetest.SavedKeys(t, lenient), []string{"strict"}) {
			t.Error("a backup that may miss writes lacks a write of the majority")
		}

		dir := filepath.Join(env.Dir, "strict")
		backUpStrictly := func() error {
			j := near.BackupJob()
			j.Strict = true
			j.Bucket = "b"
			return j.Backup(t.Context(), dir, "")
		}
		nodetest.WantErrorWith(t, backUpStrictly(), "could miss acknowledged writes")
		near.Want(http.StatusServiceUnavailable, "GET", "/v1/backup?partition=0&bucket=b&strict=true", "")

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		env.AwaitInSync(nodes)
		wantScansFail(t, near, "b", false)
		nodetest.Must(t, backUpStrictly())
		if saved := nodetest.SavedKeys(t, dir); !slices.Equal(saved, []string{"hidden", "strict"}) {
			t.Errorf("the strict backup has the keys %q", saved)
		}
		nodetest.WantContains(t, near.Want(http.StatusOK, "DELETE", drop, ""), `"dropped":1,"kept":1,"done":true}`)
	})
}

func TestScansFailByTheQuorumsOfTheirBuckets(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(5, onePartition), "b", "k")
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "one", `{"w":1}`)
		m.SetProps(http.StatusNoContent, "five", `{"n_val":5}`)
		m.SetProps(http.StatusNoContent, "strict", `{"sloppy_quorum":false}`)
		m.SetType(http.StatusNoContent, "t", `{}`)
		env.AwaitInSync(nodes)

		nodes[4].Stop()
		wantScansFail(t, m, "b", false)
		wantScansFail(t, m, "one", true)
		for path, want := range map[string]bool{"/v1/buckets?limit=9": true, "/v1/types/t/buckets?limit=9": false, "/v1/backup?partition=0": true} {
			wantMayMissWrites(t, m, path, want)
		}

		// Only one link breaks, so the other members still tell gossip that this member is up.
		env.Net.Partition([]string{m.Host()}, []string{nodes[3].Host()})
		wantScansFail(t, m, "b", true)
		wantScansFail(t, m, "five", false)
		wantScansFail(t, m, "strict", false)
	})
}

func TestListFailsIfAMemberFailsAfterItsFirstReply(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, onePartition), "b", "k")
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "b", `{"w":1}`)
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)

		wantListWithout := func(failing *nodetest.Node, mayMissWrites bool) {
			m.ReconfigureLists(func(cfg *scan.Config) {
				call := cfg.Call
				cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
					if member == failing.Self().UUID && kind == cluster.KindRangePage {
						return nil, errors.New("the disk has failed")
					}
					return call(ctx, member, kind, payload)
				}
			})
			wantMayMissWrites(t, m, "/v1/buckets/b/keys?limit=9", mayMissWrites)
		}
		wantListWithout(m, false) // An equal replica takes over.

		nodes[1].MergeLocally("k", "", nodetest.NewObject(1, 1, false))
		wantListWithout(nodes[1], true)

		nodes[3].MergeLocally("hinted", nodes[1].Self().UUID, nodetest.NewObject(1, 1, false))
		wantListWithout(nodes[3], true)
	})
}
