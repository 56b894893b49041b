package clustertest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func wantSameObjects(t *testing.T, got, want map[string]vclock.Object) {
	t.Helper()
	if !maps.EqualFunc(got, want, vclock.Object.Equal) {
		t.Errorf("%d objects differ from the %d that were saved", len(got), len(want))
	}
}

// putSampleData writes one of each kind of object and property. The backups in testdata contain the
// same data.
func putSampleData(m *nodetest.Node) {
	m.Want(204, "PUT", "/types/T/props", `{"props":{"n_val":2,"last_write_wins":true}}`, nodetest.AsJSON...)
	m.SetProps(204, "narrow", `{"n_val":1,"ttl":86400}`)
	m.Want(204, "PUT", "/types/T/buckets/%FF/keys/%00%2F", "\x00\xff", nodetest.AsText...)
	m.Want(204, "PUT", "/buckets/narrow/keys/k", "ends", "Content-Type", "a/b", "X-Riak-Meta-Colour", "red")
	m.Put("plain", "value")
	m.Put("siblings", "first")
	m.Put("siblings", "second")
	m.Put("deleted", "x")
	m.Want(204, "DELETE", "/buckets/b/keys/deleted", "")
}

// wantSampleData checks that the node serves everything that putSampleData writes.
func wantSampleData(m *nodetest.Node) {
	m.Get("plain", "value")
	for _, c := range []struct {
		status     int
		path, text string
	}{
		{200, "/types/T/props", `\"n_val\":2`}, {200, "/buckets/narrow/props", `\"n_val\":1`},
		{200, "/types/T/buckets/%FF/keys/%00%2F", `"\x00\xff"`},
		// simulated time starts on 2000-01-01
		{200, "/buckets/narrow/keys/k", "Colour:[red]"}, {200, "/buckets/narrow/keys/k", "Expires:[2000-01-02"},
		{300, "/buckets/b/keys/siblings", "first"}, {300, "/buckets/b/keys/siblings", "second"},
		{404, "/buckets/b/keys/deleted", "X-Riak-Vclock"},
	} {
		if resp := m.Want(c.status, "GET", c.path, "", "Accept", "multipart/mixed, */*"); !strings.Contains(resp.String(), c.text) {
			m.Env.T.Errorf("%s lacks %s: %v", c.path, c.text, resp)
		}
	}
	if ttl := m.Props.Set().Bucket("", "narrow").TTL; ttl != 24*time.Hour {
		m.Env.T.Errorf("the ttl in force is %v", ttl)
	}
}

// The first version that supported backups wrote these files. Never regenerate them, because every
// later version must be able to restore them.
func TestBackupsOfFirstFormatRestore(t *testing.T) {
	for _, name := range []string{"format1", "format1.cwb"} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			m := env.StartCluster(1)[0]
			m.RestoreFrom("../testdata/"+name, backup.Options{}, "restored:5")
			wantSampleData(m)
		})
	}
}

// Each owner is missing different keys, across several pages. The target cluster has a different
// number of partitions, and grows during the restore.
func TestBackupMergesReplicasAndRestoresToOtherCluster(t *testing.T) {
	longtest.Heavy(t)
	var file bytes.Buffer
	var want map[string]vclock.Object
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		putSampleData(nodes[0])
		nodes[0].Want(204, "POST", "/cluster/change/pause", "")
		var stored sync.WaitGroup
		for i, m := range nodes {
			for k := range 1100 {
				name, value := ring.Key{Bucket: "many", Key: fmt.Sprint(k, "-", i)}.Name(), []byte("v")
				if i == 1 && k%100 == 0 {
					value = make([]byte, 400<<10) // makes this node's pages end earlier
				}
				stored.Add(1)
				o := vclock.Record{}.Put(vclock.Write{Value: value}, vclock.NewActors(1)).Object
				m.ReplicaStore.Merge(m.View().Ring.Partition(name), name, o, func(error) { stored.Done() })
			}
		}
		stored.Wait()
		want = nodetest.MergedObjects(nodes...)
		if err := nodes[0].BackupJob().BackupStream(t.Context(), &file); err != nil {
			t.Fatal(err)
		}
	})
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		first := env.StartCluster(1)[0]
		first.Want(204, "POST", "/cluster/change/throttle", `{"objects_per_second":500}`)
		second, j := env.StartJoiner("n2", 2), first.BackupJob()
		if err := j.RestoreStream(t.Context(), &file); err != nil || j.Progress().Counts[backupjob.Objects] != 3305 {
			t.Fatal(j.Progress(), err)
		}
		env.AwaitSettled(first, second)
		wantSampleData(second)
		wantSameObjects(t, nodetest.MergedObjects(first, second), want)
		if n := len(nodetest.MergedObjects(second)); n < len(want)-1 { // one key has n_val 1
			t.Errorf("the new owner has %d of %d objects", n, len(want))
		}
	})
}

func TestBackupIsCompleteOrFails(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.Partitions = 64 }) // enough for each node to be the first owner of some
		m := nodes[0]
		m.Put("before", "v")
		nodes[2].Stop()
		m.Put("meanwhile", "v")
		if _, got := m.BackUp("two", ""); got.Objects != 2 || got.MayMissWrites {
			t.Errorf("with one node down: %+v", got)
		}
		nodes[2] = env.Start(nodes[2].Config)
		env.Await("n3", func() bool { return nodetest.AllConnected(nodes) })
		m.SetProps(204, "narrow", `{"n_val":1}`)
		down := 2
		if v := nodes[2].View(); v.Ring.Owns(v.Self, 0, 1) { // The backup of the first partition must succeed.
			down = 1
		}
		nodes[down].Stop()
		dir := filepath.Join(env.Dir, "resumed")
		nodetest.WantErrorWith(t, m.BackupJob().Backup(t.Context(), dir, ""), "member "+nodes[down].Config.Name+" is down; this concerns the buckets with n_val 1")
		nodetest.WantErrorWith(t, m.BackupJob().Restore(t.Context(), dir), "unfinished")
		nodes[down] = env.Start(nodes[down].Config)
		env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		if _, got := nodes[2].BackUp("resumed", ""); got.Objects != 2 || got.Reused == 0 {
			t.Errorf("resumed: %+v", got)
		}
		nodetest.WantErrorWith(t, m.BackupJob().Backup(t.Context(), dir, ""), "already contains a finished backup")
		nodetest.WantErrorWith(t, m.BackupJob().Backup(t.Context(), env.Dir, ""), "files that are not part of a backup")

		// A write exists only as a hint.
		m.Want(204, "POST", "/cluster/change/pause", "")
		name, v := ring.Key{Bucket: "narrow", Key: "k"}.Name(), m.View()
		key := storage.Key{Partition: v.Ring.Partition(name), Name: name}
		key.Hint = v.UUID(v.Ring.Preference(key.Partition)[0])
		holder, done := m, make(chan error, 1)
		if key.Hint == m.Self().UUID {
			holder = nodes[1]
		}
		holder.Store.Merge(storage.Merge{Key: key, Object: vclock.Record{}.Put(vclock.Write{}, vclock.NewActors(1)).Object, Done: func(err error) { done <- err }})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if _, got := m.BackUp("hinted", ""); got.Objects != 3 {
			t.Errorf("with a write that exists only as a hint: %+v", got)
		}
	})
}

func TestIncrementalBackupWithCorruptFiles(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m, target := env.StartCluster(1)[0], env.Start(env.Config("other", 9, 1))
		putSampleData(m)
		env.Await("the trees", func() bool {
			for i := range uint16(16) {
				if _, ok := m.AntiEntropy.Sum(i, 1); !ok {
					return false
				}
			}
			return true
		})
		first, _ := m.BackUp("first", "")
		m.Put("later", "v")
		changed := m.View().Ring.Partition(ring.Key{Bucket: "b", Key: "later"}.Name())
		file := fmt.Sprintf("%05d.cwb", changed^1)
		truncate := func(dir string) {
			info, err := os.Stat(filepath.Join(dir, file))
			if err != nil || os.Truncate(filepath.Join(dir, file), info.Size()-1) != nil {
				t.Fatal("cut a file:", err)
			}
		}
		truncate(first)
		second, got := m.BackUp("second", first)
		if got.Reused != 14 || got.Objects != 6 {
			t.Errorf("one partition has changed and one file is cut off: %+v", got)
		}
		nodetest.WantErrorWith(t, target.BackupJob().Restore(t.Context(), first), file+": the backup is corrupt: the data is truncated")
		target.RestoreFrom(second, backup.Options{DryRun: true}, "restored:6")
		if len(nodetest.MergedObjects(target)) > 0 || target.Props.Set().HasType("T") {
			t.Error("a corrupt backup or a dry run has stored something")
		}
		if err := os.RemoveAll(first); err != nil {
			t.Fatal(err)
		}
		target.Want(204, "PUT", "/buckets/narrow/keys/own", "v", nodetest.AsText...)
		target.RestoreFrom(second, backup.Options{Bucket: "narrow"}, "restored:1")
		if set := target.Props.Set(); set.HasType("T") || set.Bucket("", "narrow").NVal != 3 {
			t.Error("another bucket's type was made, or the n_val of a bucket with objects has changed")
		}
		target.RestoreFrom(second, backup.Options{}, "restored:5 unchanged:1")
		if err := os.Rename(filepath.Join(second, "00001.cwb"), filepath.Join(second, "00002.cwb")); err != nil {
			t.Fatal(err)
		}
		nodetest.WantErrorWith(t, target.BackupJob().Restore(t.Context(), second), "00002.cwb does not match the checksum")
	})
}

// The reap epoch advances at the worst moments: just after a backup has read the objects, and just
// before a restore reads them.
func TestRestoreAfterReaping(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.Partitions = 1 })
		m := nodes[0]
		var epoch, advanceOnKind, held atomic.Int64
		m.ReconfigureBackups(func(cfg *backup.Config) {
			cfg.ReapEpoch = func(uint16) uint64 { return 1<<40 + uint64(epoch.Load()) }
			cfg.HoldReaping = func() func() { held.Add(1); return func() { held.Add(-1) } }
			cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
				if advanceOnKind.CompareAndSwap(int64(kind), 0) {
					epoch.Add(1)
				}
				if kind == cluster.KindRestoreFetch && held.Load() == 0 {
					t.Error("replicas were read without blocking reaping")
				}
				return m.Peers.Call(ctx, member, kind, payload)
			}
		})
		m.ReconfigureLists(func(cfg *scan.Config) {
			cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
				if advanceOnKind.CompareAndSwap(int64(kind), 0) {
					epoch.Add(1)
				}
				return m.Peers.Call(ctx, member, kind, payload)
			}
		})
		m.Put("reaped", "r")
		m.Put("deleted", "d")
		advanceOnKind.Store(int64(cluster.KindRangePage))
		early, _ := m.BackUp("early", "")
		late, _ := m.BackUp("late", "")
		name := ring.Key{Bucket: "b", Key: "reaped"}.Name()
		var quarantined bytes.Buffer
		w, err := archive.NewWriter(&quarantined, archive.Header{Cluster: m.View().Ring.Cluster()})
		if err != nil || w.Add(name+"-aside", nodetest.MergedObjects(m)[name]) != nil || w.Close() != nil || os.WriteFile(late+".cwb", quarantined.Bytes(), 0o600) != nil {
			t.Fatal("write a file:", err)
		}
		m.Want(204, "DELETE", "/buckets/b/keys/reaped?w=3", "")
		m.Want(204, "DELETE", "/buckets/b/keys/deleted?w=3", "")
		nodes[2].Stop() // This node keeps its tombstones.
		for _, n := range nodes[:2] {
			done := make(chan bool, 1)
			n.Store.Drop(storage.Drop{Key: storage.Key{Name: name}, Digest: nodetest.MergedObjects(n)[name].Digest(), Done: func(ok bool, _ error) { done <- ok }})
			if !<-done {
				t.Fatal("the tombstone stays")
			}
		}
		m.RestoreFrom(early, backup.Options{}, "deleted:1 reaped:1")
		advanceOnKind.Store(int64(cluster.KindRestoreFetch))
		m.RestoreFrom(late, backup.Options{}, "deleted:1 reaped:1")
		m.RestoreFrom(late+".cwb", backup.Options{DryRun: true}, "reaped:1")
		m.RestoreFrom(late+".cwb", backup.Options{Revive: true}, "revived:1")
		m.RestoreFrom(late, backup.Options{Revive: true, Fast: true}, "revived:2")
		m.RestoreFrom(late, backup.Options{Revive: true}, "unchanged:2")
		nodes[2] = env.Start(nodes[2].Config)
		env.Await("repair", func() bool {
			return nodetest.AllConnected(nodes) && maps.EqualFunc(nodetest.MergedObjects(nodes[2]), nodetest.MergedObjects(m), vclock.Object.Equal)
		})
		nodes[2].Get("reaped", "r")
		nodes[2].Get("reaped-aside", "r")
		nodes[2].Get("deleted", "d")
		if held.Load() != 0 {
			t.Error("reaping is still held")
		}
	})
}

func TestRestoreReportsSkippedProperties(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.SetProps(204, "b", `{"allow_mult":false,"ttl":60,"r":1}`)
		m.SetProps(204, "own", `{"ttl":60}`)
		m.Put("k", "saved")
		saved, _ := m.BackUp("saved", "")
		m.Want(204, "DELETE", "/buckets/b/props", "")
		m.SetProps(204, "own", `{"ttl":0}`)
		m.Delete("k")
		m.Put("k", "later")
		j, notes := m.BackupJob(), ""
		j.Revive, j.Notify = true, func(text string) { notes += text + "\n" }
		nodetest.WantErrorWith(t, j.Restore(t.Context(), saved), "properties are not in force")
		if b := m.Props.Set().Bucket("", "b"); b.Lossy() || b.TTL != 0 || b.R != 1 || nodetest.Outcomes(j)[backup.Rewritten] != 1 ||
			!strings.Contains(notes, "except allow_mult false, ttl 60") || !strings.Contains(notes, "the backup has ttl 60") {
			t.Errorf("the bucket in use has %+v; %v:\n%s", b, j.Progress().Counts, notes)
		}
		j = m.BackupJob()
		j.Bucket = "mistyped"
		nodetest.WantErrorWith(t, j.Backup(t.Context(), saved+"2", ""), "has no object")
	})
}

// Each write of the properties takes time in proportion to the number of buckets, so one write per
// bucket would take quadratic time.
func TestRestoreAppliesPropertiesInBatches(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const buckets = 50
		var writes atomic.Int64
		newTable := func() *props.Table {
			table, err := props.NewTable(props.Config{
				Node: "node", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { writes.Add(1); return nil },
			}, nil)
			nodetest.Must(t, err)
			return table
		}
		saved := newTable()
		change, err := props.ParseTypeChange("T", []byte(`{"props":{"r":1}}`))
		nodetest.Must(t, err)
		changes := []props.Change{change}
		for i := range buckets {
			change, err := props.ParseChange("", fmt.Sprint(i), []byte(`{"props":{"ttl":60}}`))
			nodetest.Must(t, err)
			changes = append(changes, change)
		}
		for _, batch := range [][]props.Change{changes[:1], changes[1:]} {
			_, err = saved.Apply(batch...)
			nodetest.Must(t, err)
		}
		_, err = saved.Merge(props.TTLEver(saved.Set(), changes))
		nodetest.Must(t, err)

		nodes := env.StartCluster(2, nodetest.TwoPartitions)
		env.AwaitSettled(nodes...)
		nodes[0].Want(204, "PUT", "/buckets/7/keys/k", "value", nodetest.AsText...)
		nodes[0].Props.SetTable(newTable())
		writes.Store(0)
		restored, _, err := propsync.BackupProperties{Service: nodes[0].PropSync}.Restore(t.Context(), saved.Set().Encode(), backup.Options{})
		if err != nil || len(restored) != len(changes) || writes.Load() > 3 {
			t.Errorf("restored %d of %d entries in %d writes: %v", len(restored), len(changes), writes.Load(), err)
		}
		for i := range buckets {
			b, empty := nodes[1].Props.Set().Bucket("", fmt.Sprint(i)), i != 7
			if (b.TTL == time.Minute) != empty || b.TTLEver != empty {
				t.Errorf("the other member has %+v for bucket %d", b, i)
			}
		}
	})
}

// A single node that has lost its whole directory forms a new cluster, and only its backups still know the old one.
func TestIncrementalBackupRefusesABaseFromOtherCluster(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].Put("k", "v")
		earlier, _ := nodes[0].BackUp("earlier", "")
		nodes[0].Stop()
		nodetest.Must(t, os.RemoveAll(nodes[0].Config.DataDir))
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)

		later := filepath.Join(env.Dir, "later")
		nodetest.WantErrorWith(t, nodes[0].BackupJob().Backup(t.Context(), later, earlier), "is a backup of another cluster")
		if _, err := os.Stat(later); !os.IsNotExist(err) {
			t.Errorf("the refused backup has left its directory: %v", err)
		}
	})
}
