package node

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/httpapi"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// requestScrub sends a request to /cluster/scrub, and returns the status of each member.
func (m *testNode) requestScrub(method string) []httpapi.MemberScrub {
	var got struct{ Members []httpapi.MemberScrub }
	if err := json.Unmarshal([]byte(m.want(http.StatusOK, method, "/cluster/scrub", "").body), &got); err != nil {
		m.env.t.Fatal(err)
	}
	return got.Members
}

// scrubNow starts a scrub on all members, and waits for the scrub and its repairs.
func (m *testNode) scrubNow() (all []httpapi.MemberScrub) {
	m.requestScrub("POST")
	m.env.await("the scrub", func() bool {
		all = m.requestScrub("GET")
		return !slices.ContainsFunc(all, func(s httpapi.MemberScrub) bool { return s.Round.Forced || s.Repairing > 0 })
	})
	return all
}

// flipInTable finds text in a database table of the running node, and flips one of its bits.
func (m *testNode) flipInTable(text string) {
	tables, _ := filepath.Glob(filepath.Join(m.cfg.DataDir, "objects", "*.sst")) // The pattern is valid.
	for _, path := range tables {
		data, err := os.ReadFile(path)
		if at := bytes.Index(data, []byte(text)); err == nil && at >= 0 {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				m.env.t.Fatal(err)
			}
			if _, err := f.WriteAt([]byte{data[at] ^ 1}, int64(at)); err != nil || f.Close() != nil {
				m.env.t.Fatal(err)
			}
			return
		}
	}
	m.env.t.Fatalf("no table has %q", text)
}

//test:heavy
func TestScrubRepairsAFlippedBit(t *testing.T) {
	if !storage.Patched() {
		t.Skip("replacing a corrupt table needs the Badger patches (internal/devtools/badgerpatch); make test runs this test with them")
	}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		keys := []string{"cached", "chunked"}
		nodes[0].put("cached", "value of cached")
		nodes[0].put("chunked", strings.Repeat("v", 60<<10)+"value of chunked")
		env.awaitReplicasEqual(nodes, keys)
		for _, key := range keys {
			nodes[0].scrubNow()
			nodes[1].localObject(key)
			nodes[1].flipInTable("value of " + key)
			all := nodes[0].scrubNow()
			if all[0].Last.DamagedTables != 0 || all[1].Last.DamagedTables != 1 || all[1].Unrepaired != 0 {
				t.Errorf("%s: %+v", key, all)
			}
		}
		last := nodes[0].scrubNow()[1].Last
		if last.DamagedTables+last.DamagedRecords != 0 || last.Records != 2 {
			t.Errorf("the round after the repair: %+v", last)
		}
		nodes[1].stop()
		env.restart(nodes, 1)
		env.await("all nodes to reconnect", func() bool { return allConnected(nodes) })
		env.awaitReplicasEqual(nodes, keys)
		if got := nodes[1].requestScrub("GET")[1].Last; !got.Ended.Equal(last.Ended) {
			t.Errorf("after a restart: %+v, want %+v", got, last)
		}
	})
}

// The compaction that replaces one corrupt table also replaces its neighbours, before the scrub reaches them.
//
//test:heavy
func TestScrubCountsEveryCorruptTable(t *testing.T) {
	if !storage.Patched() {
		t.Skip("replacing a corrupt table needs the Badger patches (internal/devtools/badgerpatch); make test runs this test with them")
	}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, keys := env.startCluster(3), numberedKeys("k", 3)
		for _, key := range keys {
			nodes[0].put(key+"?w=all", "value of "+key)
			nodes[0].scrubNow() // writes the memtable to a table of its own
		}
		for _, key := range keys {
			nodes[1].flipInTable("value of " + key)
		}
		if s := nodes[0].scrubNow()[1]; s.Last.DamagedTables != len(keys) || s.Unrepaired != 0 {
			t.Errorf("%d tables were corrupt: %+v", len(keys), s)
		}
		env.awaitReplicasEqual(nodes, keys)
		wantNoLoss(t, nodes...)
	})
}

// With n_val=1, the corrupt table is the only source from which its records could still be
// salvaged, so the node keeps it. After the operator has restored the corrupt key, neither a scrub
// nor a restart finds a problem.
func TestCorruptOnlyReplicaIsKeptAndRestored(t *testing.T) {
	if !storage.Patched() {
		t.Skip("finding a corrupt block needs the Badger patches (internal/devtools/badgerpatch); make test runs this test with them")
	}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		nodes[0].put("k", "value of k")
		saved := filepath.Join(env.dir, "saved")
		must(t, nodes[0].backupJob().Backup(t.Context(), saved, ""))
		nodes[0].scrubNow()
		at := preferenceIndices(nodes, ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"})[0]
		nodes[at].flipInTable("value of k")
		if s := nodes[0].scrubNow()[at]; s.Last.DamagedTables != 1 || s.Last.TablesLeft != 0 || s.DataLoss == 0 {
			t.Errorf("%+v", s)
		}
		if kept, _ := filepath.Glob(filepath.Join(nodes[at].cfg.DataDir, "objects", "damaged", "*.sst")); len(kept) != 1 {
			t.Errorf("the kept tables are %v", kept)
		}
		nodes[at].acknowledgeAll()
		wantErrorWith(t, nodes[0].backupJob().Backup(t.Context(), filepath.Join(env.dir, "refused"), ""), "/buckets/b/keys/k: ")
		must(t, nodes[0].backupJob().Restore(t.Context(), saved))
		nodes[0].get("k", "value of k")
		nodes[at].stop()
		env.restart(nodes, at)
		env.awaitSettled(nodes...)
		if s := nodes[0].scrubNow()[at]; s.Unrepaired != 0 {
			t.Errorf("after the restore: %+v", s)
		}
		wantNoLoss(t, nodes...)
		must(t, nodes[0].backupJob().Backup(t.Context(), filepath.Join(env.dir, "afterwards"), ""))
	})
}

func TestScrubReadsHints(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[2].stop()
		name, stored := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}.Name(), make(chan error, 1)
		nodes[0].store.Put(storage.Put{
			Key:   storage.Key{Hint: nodes[2].self.UUID, Partition: nodes[0].View().Ring.Partition(name), Name: name},
			Write: vclock.Write{Value: []byte("value of a hint")}, Done: func(_ vclock.Object, err error) { stored <- err },
		})
		if err := <-stored; err != nil {
			t.Fatal(err)
		}
		if !storage.Patched() {
			// Without the Badger patches a scrub cannot flush the memtable, but a restart also writes the hint to a table.
			nodes[0].stop()
			env.restart(nodes, 0)
			env.await("the restarted node to be ready", func() bool { return nodes[0].Ready() == nil })
		}
		nodes[0].scrubNow()
		nodes[0].flipInTable("value of a hint")
		nodes[0].requestScrub("POST")
		env.await("the scrub", func() bool { return !nodes[0].requestScrub("GET")[0].Round.Forced })
		if all := nodes[0].requestScrub("GET"); all[0].Last.DamagedRecords != 1 || all[2].Error == "" || len(nodes[0].repair.antiEntropy.Status().Dirty) == 0 {
			t.Errorf("%+v, %+v", all, nodes[0].Repair())
		}
	})
}
