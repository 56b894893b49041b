package clustertest

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
)

const sessions = "/types/names/buckets/b/keys/"

// reuseBallots leaves two states with one ballot for each key. nodes[1] is stopped, and has "anna" or a tombstone. The other
// nodes have "bert" or a tombstone, which they have written later. It returns the old versions of the keys that have "bert".
func reuseBallots(t *testing.T, env *nodetest.Env, nodes []*nodetest.Node, keys []string) (versions map[string]string) {
	// write deletes the key at the given position among every three keys, and writes the other two.
	write := func(value string, deleted int) {
		for i, key := range keys {
			if i%3 == deleted {
				nodes[0].Want(http.StatusNoContent, "DELETE", sessions+key, "")
			} else {
				nodes[0].Want(http.StatusNoContent, "PUT", sessions+key, value, "Content-Type", "text/plain")
			}
		}
	}
	write("first", -1)
	env.AwaitSettled(nodes...)
	nodes[2].Stop()
	restore := snapshot(nodes[0])
	nodes[0].Stop() // A new process has to prepare, like those after the restore.
	nodes[1].Stop()
	restart(env, nodes, 0, 1)
	env.AwaitUp(nodes[0], nodes[1])
	write("anna", 1)
	nodes[1].Stop()
	nodes[0].Stop()
	restore()
	restart(env, nodes, 0, 2)
	env.AwaitUp(nodes[0], nodes[2])
	write("bert", 2)
	versions = map[string]string{}
	for i, key := range keys {
		if i%3 != 2 {
			versions[key] = nodes[0].Want(http.StatusOK, "GET", sessions+key, "").Header.Get("ETag")
		}
	}
	return versions
}

func TestReusedBallotsAreResolvedAndListed(t *testing.T) {
	for name, disturb := range map[string]func(*nodetest.Env, []*nodetest.Node){
		"undisturbed": func(*nodetest.Env, []*nodetest.Node) {},
		"all nodes restart": func(env *nodetest.Env, nodes []*nodetest.Node) {
			for _, m := range nodes {
				m.Stop()
			}
			restart(env, nodes, 0, 1, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes, keys := startOwners(env), nodetest.NumberedKeys("k", 90) // A partition takes several scans.
				versions := reuseBallots(t, env, nodes, keys)
				restart(env, nodes, 1)
				env.Await("the report", func() bool { return len(nodes[2].DataLoss()) > 0 })
				disturb(env, nodes)
				env.AwaitSettled(nodes...)
				env.AwaitMetadata(nodes)
				for _, key := range keys {
					wantResolved(t, nodes, key, versions[key])
				}
			})
		})
	}
}

// wantResolved checks that every node lists the key, and returns its later write. oldVersion is "" if that is a delete.
func wantResolved(t *testing.T, nodes []*nodetest.Node, key, oldVersion string) {
	t.Helper()
	for _, m := range nodes {
		if oldVersion == "" {
			m.Want(http.StatusNotFound, "GET", sessions+key, "")
		} else if got := m.Want(http.StatusOK, "GET", sessions+key, ""); got.Body != "bert" || got.Header.Get("ETag") == oldVersion {
			t.Errorf("%s returns %v for %s, want bert with another version than %s", m.Config.Name, got, key, oldVersion)
		}
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/cluster/data-loss", ""), fmt.Sprintf(`"/types/names/buckets/b/keys/%s"`, key))
	}
}

func TestNodeIsNotInSyncBeforeItHasComparedItsKeys(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startOwners(env)
		claim(nodes[0], http.StatusNoContent)
		env.AwaitSettled(nodes...)
		nodes[0].Losses.ReportStaleVotes() // This starts no recovery, so only the comparison is outstanding.
		if verified := nodes[0].Repair().Verified; len(verified) == 0 || verified[0].Never == 0 || nodes[0].Whole() {
			t.Errorf("the node claims to have verified %+v", verified)
		}
		env.AwaitSettled(nodes...)
		if reports := nodes[0].DataLoss(); len(reports) != 1 || len(reports[0].Keys) > 0 {
			t.Errorf("the reports are %+v, want one without keys", reports)
		}
	})
}

// A refused write runs a round before the comparison, and that round keeps the proposer's value under the common version.
func TestFeedFollowsARoundThatEndsAConflict(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startOwners(env)
		proposer := nodetest.PreferenceIndices(nodes, ring.Key{Type: "names", Bucket: "b", Key: "k"})[0]
		nodes[1], nodes[proposer] = nodes[proposer], nodes[1]
		nodes[0].SetType(http.StatusNoContent, "names", `{"changes":"24h"}`)
		env.AwaitSettled(nodes...)
		const changes = "/types/names/buckets/b/changes?values=true"
		cursor := nodetest.LastCursor(t, nodes[2].Want(http.StatusOK, "GET", changes+"&follow=false", "").Body)
		reuseBallots(t, env, nodes, []string{"k"})
		feed := nodes[2].OpenFeed("GET", changes+"&since="+cursor)
		defer feed.Cancel()
		feed.Await(time.Minute, `"value":"bert"`)
		nodes[0].Stop() // The comparison waits for this owner.
		restart(env, nodes, 1)
		env.AwaitUp(nodes[1], nodes[2])
		time.Sleep(5 * time.Second) // The feed reads the log of the returning owner.
		nodes[1].WriteIdempotent(http.StatusPreconditionFailed, "PUT", sessions+"k", "carl", "id", "If-None-Match", "*")
		nodes[2].AwaitText(sessions+"k", "anna")
		feed.Await(time.Minute, `"value":"anna"`)
	})
}
