package node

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
	"cartwheel/internal/tools/backupjob"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func (m *testNode) backupJob() *backupjob.Job {
	return &backupjob.Job{
		HTTP: m.env.http, Endpoints: []string{m.Self().HTTP}, RetryFor: 10 * time.Second,
		Notify: func(text string) { m.env.t.Log(text) }, OnKey: func(backup.Outcome, string) error { return nil },
	}
}

func (m *testNode) backUp(name, since string) (dir string, _ backupjob.Progress) {
	m.env.t.Helper()
	dir, j := filepath.Join(m.env.dir, name), m.backupJob()
	if err := j.Backup(m.env.t.Context(), dir, since); err != nil {
		m.env.t.Fatal(err)
	}
	return dir, j.Progress()
}

// restoreFrom restores a backup, and checks the counts of outcomes unless counts is empty.
func (m *testNode) restoreFrom(path string, o backup.Options, counts string) {
	m.env.t.Helper()
	j := m.backupJob()
	j.Bucket, j.Revive, j.DryRun, j.Fast = o.Bucket, o.Revive, o.DryRun, o.Fast
	err := j.Restore(m.env.t.Context(), path)
	if got := fmt.Sprint(j.Progress().Counts); err != nil || counts != "" && got != "map["+counts+"]" {
		m.env.t.Fatalf("restore with %+v: %s, %v; want %s", o, got, err, counts)
	}
}

// mergedObjects returns the merged replicas of all keys on the nodes, by name.
func mergedObjects(nodes ...*testNode) map[string]vclock.Object {
	all := map[string]vclock.Object{}
	for _, m := range nodes {
		for partition := range m.View().Ring.Partitions() {
			if err := m.replicaStore.Scan(uint16(partition), "", nil, func(name string, o vclock.Object, _ error) bool {
				all[name], _ = vclock.Merge(all[name], o)
				return true
			}); err != nil {
				m.env.t.Fatal(err)
			}
		}
	}
	return all
}

func wantSameObjects(t *testing.T, got, want map[string]vclock.Object) {
	t.Helper()
	if !maps.EqualFunc(got, want, vclock.Object.Equal) {
		t.Errorf("%d objects differ from the %d that were saved", len(got), len(want))
	}
}

// putSampleData writes one of each kind of object and property. The backups in testdata contain the
// same data.
func (m *testNode) putSampleData() {
	m.want(204, "PUT", "/types/T/props", `{"props":{"n_val":2,"last_write_wins":true}}`, asProps...)
	m.setProps(204, "narrow", `{"n_val":1,"ttl":86400}`)
	m.want(204, "PUT", "/types/T/buckets/%FF/keys/%00%2F", "\x00\xff", asText...)
	m.want(204, "PUT", "/buckets/narrow/keys/k", "ends", "Content-Type", "a/b", "X-Riak-Meta-Colour", "red")
	m.put("plain", "value")
	m.put("siblings", "first")
	m.put("siblings", "second")
	m.put("deleted", "x")
	m.want(204, "DELETE", "/buckets/b/keys/deleted", "")
}

// wantSampleData checks that the node serves everything that putSampleData writes.
func (m *testNode) wantSampleData() {
	m.get("plain", "value")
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
		if resp := m.want(c.status, "GET", c.path, "", "Accept", "multipart/mixed, */*"); !strings.Contains(resp.String(), c.text) {
			m.env.t.Errorf("%s lacks %s: %v", c.path, c.text, resp)
		}
	}
	if ttl := m.props.Set().Bucket("", "narrow").TTL; ttl != 24*time.Hour {
		m.env.t.Errorf("the ttl in force is %v", ttl)
	}
}

// The first version that supported backups wrote these files. Never regenerate them, because every
// later version must be able to restore them.
func TestBackupsOfFirstFormatRestore(t *testing.T) {
	for _, name := range []string{"format1", "format1.cwb"} {
		withTestEnv(t, func(t *testing.T, env *testEnv) {
			m := env.startCluster(1)[0]
			m.restoreFrom("../internal/data/backup/testdata/"+name, backup.Options{}, "restored:5")
			m.wantSampleData()
		})
	}
}

func twoPartitions(c *Config) { c.Partitions = 2 }

// Each owner is missing different keys, across several pages. The target cluster has a different
// number of partitions, and grows during the restore.
//
//test:heavy
func TestBackupMergesReplicasAndRestoresToOtherCluster(t *testing.T) {
	var file bytes.Buffer
	var want map[string]vclock.Object
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, twoPartitions)
		nodes[0].putSampleData()
		nodes[0].want(204, "POST", "/cluster/change/pause", "")
		var stored sync.WaitGroup
		for i, m := range nodes {
			for k := range 1100 {
				name, value := ring.Key{Bucket: "many", Key: fmt.Sprint(k, "-", i)}.Name(), []byte("v")
				if i == 1 && k%100 == 0 {
					value = make([]byte, 400<<10) // makes this node's pages end earlier
				}
				stored.Add(1)
				o := vclock.Record{}.Put(vclock.Write{Value: value}, vclock.NewActors(1)).Object
				m.replicaStore.Merge(m.View().Ring.Partition(name), name, o, func(error) { stored.Done() })
			}
		}
		stored.Wait()
		want = mergedObjects(nodes...)
		if err := nodes[0].backupJob().BackupStream(t.Context(), &file); err != nil {
			t.Fatal(err)
		}
	})
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		first := env.startCluster(1)[0]
		first.want(204, "POST", "/cluster/change/throttle", `{"objects_per_second":500}`)
		second, j := env.startJoiner("n2", 2), first.backupJob()
		if err := j.RestoreStream(t.Context(), &file); err != nil || j.Progress().Objects != 3305 {
			t.Fatal(j.Progress(), err)
		}
		env.awaitSettled(first, second)
		second.wantSampleData()
		wantSameObjects(t, mergedObjects(first, second), want)
		if n := len(mergedObjects(second)); n < len(want)-1 { // one key has n_val 1
			t.Errorf("the new owner has %d of %d objects", n, len(want))
		}
	})
}

func TestBackupIsCompleteOrFails(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, func(c *Config) { c.Partitions = 64 }) // enough for each node to be the first owner of some
		m := nodes[0]
		m.put("before", "v")
		nodes[2].stop()
		m.put("meanwhile", "v")
		if _, got := m.backUp("two", ""); got.Objects != 2 {
			t.Errorf("with one node down: %+v", got)
		}
		nodes[2] = env.start(nodes[2].cfg)
		env.await("n3", func() bool { return allConnected(nodes) })
		m.setProps(204, "narrow", `{"n_val":1}`)
		down := 2
		if v := nodes[2].View(); v.Ring.Owns(v.Self, 0, 1) { // The backup of the first partition must succeed.
			down = 1
		}
		nodes[down].stop()
		dir := filepath.Join(env.dir, "resumed")
		wantErrorWith(t, m.backupJob().Backup(t.Context(), dir, ""), "n_val 1: member "+nodes[down].cfg.Name)
		wantErrorWith(t, m.backupJob().Restore(t.Context(), dir), "unfinished")
		nodes[down] = env.start(nodes[down].cfg)
		env.await("the node to reconnect", func() bool { return allConnected(nodes) })
		if _, got := nodes[2].backUp("resumed", ""); got.Objects != 2 || got.Reused == 0 {
			t.Errorf("resumed: %+v", got)
		}
		wantErrorWith(t, m.backupJob().Backup(t.Context(), dir, ""), "already contains a finished backup")
		wantErrorWith(t, m.backupJob().Backup(t.Context(), env.dir, ""), "files that are not part of a backup")

		// A write exists only as a hint.
		m.want(204, "POST", "/cluster/change/pause", "")
		name, v := ring.Key{Bucket: "narrow", Key: "k"}.Name(), m.View()
		key := storage.Key{Partition: v.Ring.Partition(name), Name: name}
		key.Hint = v.UUID(v.Ring.Preference(key.Partition)[0])
		holder, done := m, make(chan error, 1)
		if key.Hint == m.Self().UUID {
			holder = nodes[1]
		}
		holder.store.Merge(storage.Merge{Key: key, Object: vclock.Record{}.Put(vclock.Write{}, vclock.NewActors(1)).Object, Done: func(err error) { done <- err }})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if _, got := m.backUp("hinted", ""); got.Objects != 3 {
			t.Errorf("with a write that exists only as a hint: %+v", got)
		}
	})
}

func TestIncrementalBackupWithCorruptFiles(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m, target := env.startCluster(1)[0], env.start(env.config("other", 9, 1))
		m.putSampleData()
		env.await("the trees", func() bool {
			for i := range uint16(16) {
				if _, ok := m.repair.antiEntropy.Sum(i, 1); !ok {
					return false
				}
			}
			return true
		})
		first, _ := m.backUp("first", "")
		m.put("later", "v")
		changed := m.View().Ring.Partition(ring.Key{Bucket: "b", Key: "later"}.Name())
		file := fmt.Sprintf("%05d.cwb", changed^1)
		truncate := func(dir string) {
			info, err := os.Stat(filepath.Join(dir, file))
			if err != nil || os.Truncate(filepath.Join(dir, file), info.Size()-1) != nil {
				t.Fatal("cut a file:", err)
			}
		}
		truncate(first)
		second, got := m.backUp("second", first)
		if got.Reused != 14 || got.Objects != 6 {
			t.Errorf("one partition has changed and one file is cut off: %+v", got)
		}
		wantErrorWith(t, target.backupJob().Restore(t.Context(), first), file+": the backup is corrupt: the data is truncated")
		target.restoreFrom(second, backup.Options{DryRun: true}, "restored:6")
		if len(mergedObjects(target)) > 0 || target.props.Set().HasType("T") {
			t.Error("a corrupt backup or a dry run has stored something")
		}
		if err := os.RemoveAll(first); err != nil {
			t.Fatal(err)
		}
		target.want(204, "PUT", "/buckets/narrow/keys/own", "v", asText...)
		target.restoreFrom(second, backup.Options{Bucket: "narrow"}, "restored:1")
		if set := target.props.Set(); set.HasType("T") || set.Bucket("", "narrow").NVal != 3 {
			t.Error("another bucket's type was made, or the n_val of a bucket with objects has changed")
		}
		target.restoreFrom(second, backup.Options{}, "restored:5 unchanged:1")
		if err := os.Rename(filepath.Join(second, "00001.cwb"), filepath.Join(second, "00002.cwb")); err != nil {
			t.Fatal(err)
		}
		wantErrorWith(t, target.backupJob().Restore(t.Context(), second), "00002.cwb does not match the checksum")
	})
}

// The reap epoch advances at the worst moments: just after a backup has read the objects, and just
// before a restore reads them.
func TestRestoreAfterReaping(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, func(c *Config) { c.Partitions = 1 })
		m := nodes[0]
		var epoch, advanceOnKind, held atomic.Int64
		cfg := m.backupConfig()
		cfg.ReapEpoch = func(uint16) uint64 { return 1<<40 + uint64(epoch.Load()) }
		cfg.HoldReaping = func() func() { held.Add(1); return func() { held.Add(-1) } }
		cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if advanceOnKind.CompareAndSwap(int64(kind), 0) {
				epoch.Add(1)
			}
			if kind == cluster.KindBackupFetch && held.Load() == 0 {
				t.Error("replicas were read without blocking reaping")
			}
			return m.peers.Call(ctx, member, kind, payload)
		}
		m.backups.Service = backup.New(cfg)
		m.put("reaped", "r")
		m.put("deleted", "d")
		advanceOnKind.Store(int64(cluster.KindBackupScan))
		early, _ := m.backUp("early", "")
		late, _ := m.backUp("late", "")
		name := ring.Key{Bucket: "b", Key: "reaped"}.Name()
		var quarantined bytes.Buffer
		w, err := archive.NewWriter(&quarantined, archive.Header{Cluster: m.View().Ring.Cluster()})
		if err != nil || w.Add(name+"-aside", mergedObjects(m)[name]) != nil || w.Close() != nil || os.WriteFile(late+".cwb", quarantined.Bytes(), 0o600) != nil {
			t.Fatal("write a file:", err)
		}
		m.want(204, "DELETE", "/buckets/b/keys/reaped?w=3", "")
		m.want(204, "DELETE", "/buckets/b/keys/deleted?w=3", "")
		nodes[2].stop() // This node keeps its tombstones.
		for _, n := range nodes[:2] {
			done := make(chan bool, 1)
			n.store.Drop(storage.Drop{Key: storage.Key{Name: name}, Digest: mergedObjects(n)[name].Digest(), Done: func(ok bool, _ error) { done <- ok }})
			if !<-done {
				t.Fatal("the tombstone stays")
			}
		}
		m.restoreFrom(early, backup.Options{}, "deleted:1 reaped:1")
		advanceOnKind.Store(int64(cluster.KindBackupFetch))
		m.restoreFrom(late, backup.Options{}, "deleted:1 reaped:1")
		m.restoreFrom(late+".cwb", backup.Options{DryRun: true}, "reaped:1")
		m.restoreFrom(late+".cwb", backup.Options{Revive: true}, "revived:1")
		m.restoreFrom(late, backup.Options{Revive: true, Fast: true}, "revived:2")
		m.restoreFrom(late, backup.Options{Revive: true}, "unchanged:2")
		nodes[2] = env.start(nodes[2].cfg)
		env.await("repair", func() bool {
			return allConnected(nodes) && maps.EqualFunc(mergedObjects(nodes[2]), mergedObjects(m), vclock.Object.Equal)
		})
		nodes[2].get("reaped", "r")
		nodes[2].get("reaped-aside", "r")
		nodes[2].get("deleted", "d")
		if held.Load() != 0 {
			t.Error("reaping is still held")
		}
	})
}

// checkBackups covers the routes for backup and restore.
func (d *apiDriver) checkBackups() {
	for _, method := range []string{"GET", "HEAD"} {
		d.send(200, method, "/backup", "")
		d.send(400, method, "/backup?partition=16", "")
		d.send(200, method, "/backup?partition=0&partial=true", "")
		d.send(400, method, "/backup?partition=0&partial=yes", "")
		d.sendTo(d.unready, 503, method, "/backup", "")
	}
	page := d.send(200, "GET", "/backup?partition=0", "").body
	d.send(200, "POST", "/restore", page)
	d.send(400, "POST", "/restore?dryrun=true", page)
	d.send(400, "POST", "/restore", page[:len(page)-1])
	d.sendOversized(413, "POST", "/restore", "application/octet-stream", 2*archive.MaxBytes)
	d.sendTo(d.unready, 503, "POST", "/restore", page)
}

func TestRestoreReportsSkippedProperties(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
		m.setProps(204, "b", `{"allow_mult":false,"ttl":60,"r":1}`)
		m.setProps(204, "own", `{"ttl":60}`)
		m.put("k", "saved")
		saved, _ := m.backUp("saved", "")
		m.want(204, "DELETE", "/buckets/b/props", "")
		m.setProps(204, "own", `{"ttl":0}`)
		m.delete("k")
		m.put("k", "later")
		j, notes := m.backupJob(), ""
		j.Revive, j.Notify = true, func(text string) { notes += text + "\n" }
		must(t, j.Restore(t.Context(), saved))
		if b := m.props.Set().Bucket("", "b"); b.Lossy() || b.TTL != 0 || b.R != 1 || j.Progress().Counts[backup.Rewritten] != 1 ||
			!strings.Contains(notes, "except allow_mult false, ttl 60") || !strings.Contains(notes, "the backup has ttl 60") {
			t.Errorf("the bucket in use has %+v; %v:\n%s", b, j.Progress().Counts, notes)
		}
		j = m.backupJob()
		j.Bucket = "mistyped"
		wantErrorWith(t, j.Backup(t.Context(), saved+"2", ""), "has no object")
	})
}

// Each write of the properties takes time in proportion to the number of buckets, so one write per
// bucket would take quadratic time.
func TestRestoreAppliesPropertiesInBatches(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		const buckets = 50
		var writes atomic.Int64
		newTable := func() *props.Table {
			table, err := props.NewTable(props.Config{
				Node: "node", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { writes.Add(1); return nil },
			}, nil)
			must(t, err)
			return table
		}
		saved := newTable()
		change, err := props.ParseTypeChange("T", []byte(`{"props":{"r":1}}`))
		must(t, err)
		changes := []props.Change{change}
		for i := range buckets {
			change, err := props.ParseChange("", fmt.Sprint(i), []byte(`{"props":{"ttl":60}}`))
			must(t, err)
			changes = append(changes, change)
		}
		for _, batch := range [][]props.Change{changes[:1], changes[1:]} {
			_, err = saved.Apply(batch...)
			must(t, err)
		}
		_, err = saved.Merge(props.TTLEver(saved.Set(), changes))
		must(t, err)

		nodes := env.startCluster(2, twoPartitions)
		env.awaitSettled(nodes...)
		nodes[0].want(204, "PUT", "/buckets/7/keys/k", "value", asText...)
		nodes[0].props.SetTable(newTable())
		writes.Store(0)
		restored, err := propsync.BackupProperties{Service: nodes[0].propSync}.Restore(t.Context(), saved.Set().Encode(), backup.Options{})
		if err != nil || len(restored) != len(changes) || writes.Load() > 3 {
			t.Errorf("restored %d of %d entries in %d writes: %v", len(restored), len(changes), writes.Load(), err)
		}
		for i := range buckets {
			b, empty := nodes[1].props.Set().Bucket("", fmt.Sprint(i)), i != 7
			if (b.TTL == time.Minute) != empty || b.TTLEver != empty {
				t.Errorf("the other member has %+v for bucket %d", b, i)
			}
		}
	})
}
