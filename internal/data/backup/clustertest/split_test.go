package clustertest

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

const (
	plainKeys  = "/buckets/b/keys/"
	lockKeys   = "/types/consistent/buckets/b/keys/"
	counter    = "/types/counters/buckets/b/datatypes/c"
	counterKey = "/types/counters/buckets/b/keys/c"
)

// startToSplit starts three nodes with one partition, writes keys of each kind, and returns a backup of them.
func startToSplit(env *nodetest.Env) (nodes []*nodetest.Node, dir string) {
	nodes = env.StartCluster(3, nodetest.FastReaping, func(c *node.Config) { c.Partitions = 1 })
	env.AwaitInSync(nodes)
	putAll(nodes[0], "old", plainKeys+"deleted", plainKeys+"traffic", lockKeys+"earlier", lockKeys+"later", lockKeys+"deleted")
	nodes[0].Want(http.StatusNoContent, "POST", counter, "5", "Content-Type", "application/json")
	env.AwaitInSync(nodes)
	dir, _ = nodes[0].BackUp("before", "")
	return nodes, dir
}

func putAll(m *nodetest.Node, value string, paths ...string) {
	m.Env.T.Helper()
	for _, path := range paths {
		m.Want(http.StatusNoContent, "PUT", "/v1"+path, value, nodetest.AsText...)
	}
	time.Sleep(time.Second) // The next writes get a later timestamp.
}

// removeOthers makes one side of a network partition force-remove the other side.
func removeOthers(env *nodetest.Env, side, others []*nodetest.Node) {
	var names []string
	for _, m := range others {
		names = append(names, fmt.Sprintf("%q", m.Config.Name))
	}
	env.AwaitDown(side, others...)
	side[0].PostChange(http.StatusAccepted, `{"force":true,"remove":[`+strings.Join(names, ",")+`]}`)
	env.AwaitSettled(side...)
	env.AwaitInSync(side)
}

// withoutRemoved converts a backup into the single file that version 0.8.0 would have written.
func withoutRemoved(t *testing.T, dir string) (path string) {
	var header archive.Header
	var blocks []archive.Block
	for _, name := range []string{"00000.cwb", "manifest.cwb"} {
		f, err := os.Open(filepath.Join(dir, name))
		nodetest.Must(t, err)
		h, page, err := archive.ReadPage(f)
		nodetest.Must(t, err)
		nodetest.Must(t, f.Close())
		header, blocks = h, append(blocks, page...)
	}
	header.Removed, header.Files, header.Gaps, path = nil, nil, nil, dir+".cwb"
	data, err := archive.Encode(header, blocks...)
	nodetest.Must(t, err)
	nodetest.Must(t, os.WriteFile(path, data, 0o600))
	return path
}

// wantListed restores a backup, and compares the keys that the restore lists. It returns the messages for the operator.
func wantListed(t *testing.T, m *nodetest.Node, path string, dryRun bool, want map[string]backup.Outcome) (notes string) {
	t.Helper()
	j, got := m.BackupJob(), map[string]backup.Outcome{}
	j.DryRun, j.Notify = dryRun, func(text string) { notes += text + "\n" }
	j.OnKey = func(o backup.Outcome, key string) error { got[key] = o; return nil }
	if err := j.Restore(t.Context(), path); err == nil || nodetest.UnlessFinished(err) != nil || !maps.Equal(got, want) {
		t.Errorf("the restore of %s listed %v and returned %v; want %v", filepath.Base(path), got, err, want)
	}
	return notes
}

func wantValue(t *testing.T, m *nodetest.Node, path, want string) {
	t.Helper()
	nodetest.WantContains(t, m.Want(http.StatusOK, "GET", path, ""), want)
}

// The other side reaps last, so its epoch is the higher one. The simulated clock is too early to affect the versions of
// linearizable keys, so both sides use the same ballots.
func TestRestoreFromTheOtherSideOfAMutualRemoval(t *testing.T) {
	longtest.Heavy(t)
	for name, keepsMajority := range map[string]bool{"into the majority": true, "into the minority": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes, before := startToSplit(env)
				kept, other := nodes[:1], nodes[1:]
				if keepsMajority {
					kept, other = other, kept
				}
				env.CutApart(kept, other)
				removeOthers(env, kept, other)
				removeOthers(env, other, kept)
				putAll(kept[0], "kept", lockKeys+"earlier")
				putAll(other[0], "other", lockKeys+"earlier", lockKeys+"later", lockKeys+"deleted")
				putAll(kept[0], "kept", lockKeys+"later")
				kept[0].Want(http.StatusNoContent, "DELETE", lockKeys+"deleted", "")
				kept[0].Want(http.StatusNoContent, "DELETE", counterKey, "")
				kept[0].Delete("deleted")
				env.AwaitReaped(kept, "deleted")
				time.Sleep(10 * time.Second) // The counter is reaped too.
				other[0].Want(http.StatusNoContent, "POST", counter, "1", "Content-Type", "application/json")
				putAll(other[0], "other", plainKeys+"new", lockKeys+"new")
				other[0].Delete("traffic")
				env.AwaitReaped(other, "traffic")
				dir, _ := other[0].BackUp("other", "")

				want := map[string]backup.Outcome{
					plainKeys + "deleted": backup.Reaped, counterKey: backup.Reaped, lockKeys + "deleted": backup.Deleted,
				}
				if notes := wantListed(t, kept[0], before, true, want); strings.Contains(notes, "split") {
					t.Errorf("a backup from before the split has the messages %q", notes)
				}
				want[lockKeys+"earlier"], want[lockKeys+"later"] = backup.Rewritten, backup.Rewritten
				wantListed(t, kept[0], withoutRemoved(t, dir), true, want)
				for _, path := range []string{filepath.Join(dir, "00000.cwb"), dir} {
					if notes := wantListed(t, kept[0], path, false, want); !strings.Contains(notes, "the other side of a split") {
						t.Errorf("the restore of %s has the messages %q", path, notes)
					}
				}
				for _, path := range []string{plainKeys + "deleted", lockKeys + "deleted", counter} {
					kept[0].Want(http.StatusNotFound, "GET", path, "")
				}
				for path, value := range map[string]string{
					plainKeys + "new": "other", lockKeys + "new": "other", lockKeys + "earlier": "kept", lockKeys + "later": "kept",
				} {
					wantValue(t, kept[0], path, value)
				}
				kept[0].RestoreFrom(dir, backup.Options{Revive: true}, "")
				wantValue(t, kept[0], plainKeys+"deleted", "old")
			})
		})
	}
}

// The minority removes the majority, which raises its versions to the clock. Nobody reaps.
func TestRestoreKeepsTheLinearizableValuesOfTheRemovedSide(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) // An earlier clock does not affect the versions.
		nodes, _ := startToSplit(env)
		other, kept := nodes[:1], nodes[1:]
		env.CutApart(kept, other)
		removeOthers(env, other, kept)
		putAll(kept[0], "kept", lockKeys+"earlier")
		putAll(other[0], "other", lockKeys+"earlier", lockKeys+"later", lockKeys+"deleted")
		putAll(kept[0], "kept", lockKeys+"later")
		kept[0].Want(http.StatusNoContent, "DELETE", lockKeys+"deleted", "")
		dir, _ := other[0].BackUp("other", "")
		other[0].Stop()
		removeOthers(env, kept, other)

		want := map[string]backup.Outcome{lockKeys + "later": backup.Rewritten, lockKeys + "deleted": backup.Deleted}
		wantListed(t, kept[0], withoutRemoved(t, dir), true, want) // Only the times reveal the other history.
		want[lockKeys+"earlier"] = backup.Rewritten
		wantListed(t, kept[0], dir, false, want)
		wantValue(t, kept[0], lockKeys+"earlier", "kept")
		wantValue(t, kept[0], lockKeys+"later", "kept")
		kept[0].Want(http.StatusNotFound, "GET", lockKeys+"deleted", "")
	})
}
