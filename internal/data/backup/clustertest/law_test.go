package clustertest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/node"
)

// The tests in this file interrupt a job, change the world, and run the job again. Success must mean the data of one whole run.

const lawPartitions = 8

// world is a cluster together with a model of the bucket b.
type world struct {
	env    *nodetest.Env
	random *rand.Rand
	nodes  []*nodetest.Node
	keys   []string
	values map[string]string // the keys that clients have written and not deleted
}

func withLawSettings(c *node.Config) {
	nodetest.FastReaping(c)
	c.Partitions = lawPartitions
}

func runInWorld(t *testing.T, name string, seed uint64, members int, test func(*testing.T, *world)) {
	t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			w := &world{env: env, random: rand.New(rand.NewPCG(seed, uint64(len(name)))), keys: nodetest.NumberedKeys("k", 32)}
			w.nodes, w.values = env.StartCluster(members, withLawSettings), map[string]string{}
			for _, key := range w.keys {
				w.nodes[0].Put(key, "first")
				w.values[key] = "first"
			}
			env.AwaitInSync(w.nodes)
			test(t, w)
		})
	})
}

func (w *world) startSpare() *nodetest.Node {
	cfg := w.env.Config("spare", 9, 1)
	withLawSettings(&cfg)
	spare := w.env.Start(cfg)
	w.env.AwaitSettled(spare)
	return spare
}

// interruptingTransport cancels a job instead of sending one of its pages.
type interruptingTransport struct {
	http.RoundTripper
	pagesLeft atomic.Int64
	cancel    context.CancelFunc
}

func (i *interruptingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	isPage := r.URL.Path == "/backup" || r.URL.Path == "/restore"
	if isPage && i.pagesLeft.Add(-1) < 0 {
		i.cancel()
		return nil, context.Canceled
	}
	return i.RoundTripper.RoundTrip(r)
}

// interrupt runs a job until a drawn page, at which some of its partitions are finished.
func (w *world) interrupt(run func(context.Context, *backupjob.Job) error) {
	ctx, cancel := context.WithCancel(w.env.T.Context())
	defer cancel()

	transport := &interruptingTransport{RoundTripper: w.env.HTTP.Transport, cancel: cancel}
	transport.pagesLeft.Store(7 + w.random.Int64N(2))
	err := run(ctx, nodetest.NewBackupJob(w.env.T, &http.Client{Transport: transport}, w.nodes[0].Self().HTTP))
	nodetest.WantErrorWith(w.env.T, err, "context canceled")
}

// read returns the values that the cluster of m has.
func (w *world) read(m *nodetest.Node) map[string]string {
	values := map[string]string{}
	for _, key := range w.keys {
		response, err := m.Request("GET", "/buckets/b/keys/"+key+"?r=all", "")
		nodetest.Must(w.env.T, err)
		if response.Status != http.StatusNotFound {
			values[key] = response.Body
		}
	}
	return values
}

// deleteSome deletes about half of the keys that exist, and at least one.
func (w *world) deleteSome() (deleted []string) {
	for _, key := range slices.Sorted(maps.Keys(w.read(w.nodes[0]))) {
		if len(deleted) == 0 || w.random.IntN(2) == 0 {
			w.nodes[0].Delete(key)
			delete(w.values, key)
			deleted = append(deleted, key)
		}
	}
	return deleted
}

// deleteOtherKeys gives every partition tombstones of keys that no backup has, and leaves time to reap them.
func (w *world) deleteOtherKeys() {
	for _, key := range nodetest.NumberedKeys("other", 40) {
		w.nodes[0].Put(key, "v")
		w.nodes[0].Delete(key)
	}
	time.Sleep(nodetest.ReapWait)
}

func (w *world) loseAllStores() {
	for _, m := range w.nodes {
		m.Stop()
	}
	for i, m := range w.nodes {
		m.WipeObjects()
		m.Config.AcceptEmptyStore = true
		w.env.Restart(w.nodes, i)
	}
	w.env.AwaitUp(w.nodes...)
	w.env.AwaitInSync(w.nodes)
	w.env.AwaitMetadata(w.nodes)
}

func TestResumedBackupEqualsAWholeOneOrFails(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*world)
		wantError string
	}{
		"nothing": {change: func(*world) {}},
		"writes": {change: func(w *world) {
			for _, key := range w.keys[w.random.IntN(8):] {
				w.nodes[0].Overwrite("/buckets/b/keys/"+key, "second")
				w.values[key] = "second"
			}
		}},
		"reaped deletes": {change: func(w *world) { w.env.AwaitReaped(w.nodes, w.deleteSome()...) }},
		"a cut rack": {wantError: "may miss acknowledged writes", change: func(w *world) {
			w.nodes[0].SetProps(http.StatusNoContent, "b", `{"w":1}`)
			w.env.CutApart(w.nodes[:2], w.nodes[2:])
			w.nodes[2].Put("hidden", "v")
		}},
		"a total loss":    {wantError: "cartwheel data-loss", change: (*world).loseAllStores},
		"another cluster": {wantError: "another cluster", change: func(w *world) { w.nodes = []*nodetest.Node{w.startSpare()} }},
	} {
		for seed := range uint64(2) {
			runInWorld(t, name, seed, 3, func(t *testing.T, w *world) {
				dir := filepath.Join(w.env.Dir, "backup")
				w.interrupt(func(ctx context.Context, j *backupjob.Job) error { return j.Backup(ctx, dir, "") })
				c.change(w)

				j := w.nodes[0].BackupJob()
				err := j.Backup(t.Context(), dir, "")
				if c.wantError != "" {
					nodetest.WantErrorWith(t, err, c.wantError)
					return
				}
				nodetest.Must(t, err)
				if name == "nothing" && j.Progress().Counts[backupjob.Reused] == 0 {
					t.Error("the backup has downloaded all partitions again")
				}

				spare := w.startSpare()
				nodetest.Must(t, spare.BackupJob().Restore(t.Context(), dir))
				if got := w.read(spare); !maps.Equal(got, w.values) {
					t.Errorf("the backup has %v, and the cluster has %v", got, w.values)
				}
			})
		}
	}
}

func TestRepeatedRestoreEqualsAWholeOneOrFails(t *testing.T) {
	totalLoss := func(w *world) {
		w.deleteOtherKeys()
		w.loseAllStores()
	}
	newCluster := func(w *world) { w.nodes = []*nodetest.Node{w.startSpare()} }

	deleteSome := func(w *world) { w.deleteSome() }
	deleteAndReap := func(w *world) { w.env.AwaitReaped(w.nodes, w.deleteSome()...) }

	for name, c := range map[string]struct {
		prepare, change func(*world)
		wantError       string // of the repeat without Revive
	}{
		"loss, nothing":        {totalLoss, func(*world) {}, ""},
		"loss, other deletes":  {totalLoss, (*world).deleteOtherKeys, ""},
		"loss, another loss":   {totalLoss, (*world).loseAllStores, ""},
		"loss, other cluster":  {totalLoss, newCluster, ""},
		"loss, deletes":        {totalLoss, func(w *world) { w.deleteSome(); w.deleteOtherKeys() }, "were not restored"},
		"loss, reaped deletes": {totalLoss, func(w *world) { w.nodes[0].AcknowledgeAll(); deleteAndReap(w) }, "were not restored"},
		"new, nothing":         {newCluster, func(*world) {}, ""},
		"new, deletes":         {newCluster, deleteSome, "--revive"},
		"new, reaped deletes":  {newCluster, deleteAndReap, "nothing was restored"},
		"same, reaped deletes": {func(*world) {}, deleteAndReap, "were not restored"},
	} {
		for seed := range uint64(2) {
			runInWorld(t, name, seed, 1+2*int(seed), func(t *testing.T, w *world) {
				dir, _ := w.nodes[0].BackUp("backup", "")
				saved := maps.Clone(w.values)
				c.prepare(w)
				w.interrupt(func(ctx context.Context, j *backupjob.Job) error { return j.Restore(ctx, dir) })
				c.change(w)

				err := w.nodes[0].BackupJob().Restore(t.Context(), dir)
				if (err == nil) != (c.wantError == "") || !strings.Contains(fmt.Sprint(err), c.wantError) {
					t.Errorf("the repeat returns %v, want an error with %q", err, c.wantError)
				}

				got := w.read(w.nodes[0])
				for key := range got {
					if w.values[key] == "" {
						t.Errorf("the deleted key %s has come back", key)
					}
				}
				if err == nil && !maps.Equal(got, saved) {
					t.Errorf("the repeat has succeeded with %d of %d keys", len(got), len(saved))
				}

				j := w.nodes[0].BackupJob()
				j.Revive = true
				nodetest.Must(t, j.Restore(t.Context(), dir))
				if got := w.read(w.nodes[0]); !maps.Equal(got, saved) {
					t.Errorf("after --revive, the cluster has %v", got)
				}
			})
		}
	}
}
