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

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

const missedWrites = "can miss writes and deletes"

func onePartition(c *node.Config) { c.Partitions = 1 }

// wantScansWarn checks whether each kind of scan of a bucket warns that it can miss writes.
func wantScansWarn(t *testing.T, m *nodetest.Node, bucket string, want bool) {
	t.Helper()
	for _, path := range []string{
		"/v1/buckets/B/keys", "/v1/buckets/B/keys?values=true", "/buckets/B/keys?keys=stream", "/buckets/B/keys?keys=count", "/riak/B?keys=stream",
		"/buckets/B/index/$bucket/B", "/buckets/B/index/$key/a/z?stream=true", "/v1/backup?partition=0&bucket=B",
	} {
		wantWarning(t, m.Want(http.StatusOK, "GET", strings.ReplaceAll(path, "B", bucket), ""), coverage.MissedWritesWarning, want)
	}

	drop := m.Want(http.StatusOK, "DELETE", "/buckets/"+bucket+"?prefix=none&confirm="+bucket, "")
	if strings.Contains(drop.Body, missedWrites) != want || strings.Contains(drop.Body, `"done"`) == want {
		t.Errorf("the drop in %s responded with %s; want it to be partial: %v", bucket, drop.Body, want)
	}
}

// An owner and a fallback node acknowledge a write behind a network partition. The other side misses
// that write, and its scans say so. A write with consistency=quorum is either refused or found.
func TestWriteOnUnreachableNodesIsMissedWithAWarning(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, onePartition), "b", "k")
		near, far := nodes[0], nodes[2]
		near.Put("old", "v")
		env.AwaitInSync(nodes)
		env.CutApart(nodes[:2], nodes[2:])

		far.Put("hidden", "v")
		near.Want(http.StatusNotFound, "GET", "/v1/buckets/b/keys/hidden?consistency=quorum", "")
		wantListedAndSaved(env, []string{"old"}, near)
		wantScansWarn(t, near, "b", true)

		time.Sleep(2 * time.Second)
		drop := "/v1/buckets/b?confirm=b&before=" + time.Now().UTC().Format(time.RFC3339)
		nodetest.WantContains(t, near.Want(http.StatusOK, "DELETE", drop, ""), `"dropped":1,"kept":0,"partial":true,"error"`)
		time.Sleep(time.Second)

		const strictKey = "/v1/buckets/b/keys/strict?consistency=quorum"
		far.Want(http.StatusServiceUnavailable, "PUT", "/v1/buckets/other/keys/k?consistency=quorum", "v")
		near.Want(http.StatusNoContent, "PUT", strictKey, "v")
		far.Want(http.StatusServiceUnavailable, "GET", strictKey, "")
		nodes[1].Want(http.StatusOK, "GET", strictKey, "")
		wantListedAndSaved(env, []string{"strict"}, nodes[1])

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
		wantScansWarn(t, near, "b", false)
		nodetest.Must(t, backUpStrictly())
		if saved := nodetest.SavedKeys(t, dir); !slices.Equal(saved, []string{"hidden", "strict"}) {
			t.Errorf("the strict backup has the keys %q", saved)
		}
		nodetest.WantContains(t, near.Want(http.StatusOK, "DELETE", drop, ""), `"dropped":1,"kept":1,"done":true}`)
	})
}

func TestScansWarnByTheQuorumsOfTheirBuckets(t *testing.T) {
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
		wantScansWarn(t, m, "b", false)
		wantScansWarn(t, m, "one", true)
		for path, want := range map[string]bool{"/v1/buckets": true, "/v1/types/t/buckets": false, "/v1/backup?partition=0": true} {
			wantWarning(t, m.Want(http.StatusOK, "GET", path, ""), missedWrites, want)
		}

		// Only one link breaks, so the other members still tell gossip that this member is up.
		env.Net.Partition([]string{m.Host()}, []string{nodes[3].Host()})
		wantScansWarn(t, m, "b", true)
		wantScansWarn(t, m, "five", false)
		wantScansWarn(t, m, "strict", false)
	})
}

func TestListWarnsOfAMemberThatFailsAfterItsFirstReply(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, onePartition), "b", "k")
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "b", `{"w":1}`)
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)

		listWithout := func(failing *nodetest.Node) nodetest.Response {
			m.ReconfigureLists(func(cfg *scan.Config) {
				fetch := cfg.FetchPage
				cfg.FetchPage = func(ctx context.Context, member string, payload []byte) ([]byte, error) {
					if member == failing.Self().UUID {
						return nil, errors.New("the disk has failed")
					}
					return fetch(ctx, member, payload)
				}
			})
			return m.Want(http.StatusOK, "GET", "/v1/buckets/b/keys", "")
		}
		wantWarning(t, listWithout(m), missedWrites, false) // An equal replica takes over.

		nodes[1].MergeLocally("k", "", nodetest.NewObject(1, 1, false))
		wantWarning(t, listWithout(nodes[1]), missedWrites, true)

		nodes[3].MergeLocally("hinted", nodes[1].Self().UUID, nodetest.NewObject(1, 1, false))
		wantWarning(t, listWithout(nodes[3]), missedWrites, true)
	})
}
