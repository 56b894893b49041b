package node_test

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
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// requestScrub sends a request to /cluster/scrub, and returns the status of each member.
func requestScrub(m *nodetest.Node, method string) []httpapi.MemberScrub {
	var got struct{ Members []httpapi.MemberScrub }
	if err := json.Unmarshal([]byte(m.Want(http.StatusOK, method, "/cluster/scrub", "").Body), &got); err != nil {
		m.Env.T.Fatal(err)
	}
	return got.Members
}

// scrubNow starts a scrub on all members, and waits for the scrub and its repairs.
func scrubNow(m *nodetest.Node) (all []httpapi.MemberScrub) {
	requestScrub(m, "POST")
	m.Env.Await("the scrub", func() bool {
		all = requestScrub(m, "GET")
		return !slices.ContainsFunc(all, func(s httpapi.MemberScrub) bool { return s.Round.Forced || s.Repairing > 0 })
	})
	return all
}

// flipInTable finds text in a database table of the running node, and flips one of its bits.
func flipInTable(m *nodetest.Node, text string) {
	tables, _ := filepath.Glob(filepath.Join(m.Config.DataDir, "objects", "*.sst")) // The pattern is valid.
	for _, path := range tables {
		data, err := os.ReadFile(path)
		if at := bytes.Index(data, []byte(text)); err == nil && at >= 0 {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				m.Env.T.Fatal(err)
			}
			if _, err := f.WriteAt([]byte{data[at] ^ 1}, int64(at)); err != nil || f.Close() != nil {
				m.Env.T.Fatal(err)
			}
			return
		}
	}
	m.Env.T.Fatalf("no table has %q", text)
}

func TestScrubRepairsAFlippedBit(t *testing.T) {
	longtest.Heavy(t)
	if !storage.Patched() {
		t.Skip("replacing a corrupt table needs the Badger patches (internal/devtools/badgerpatch); make check runs this test with them")
	}
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := []string{"cached", "chunked"}
		nodes[0].Put("cached", "value of cached")
		nodes[0].Put("chunked", strings.Repeat("v", 60<<10)+"value of chunked")
		env.AwaitReplicasEqual(nodes, keys)
		for _, key := range keys {
			scrubNow(nodes[0])
			nodes[1].LocalObject(key)
			flipInTable(nodes[1], "value of "+key)
			all := scrubNow(nodes[0])
			if all[0].Last.DamagedTables != 0 || all[1].Last.DamagedTables != 1 || all[1].Unrepaired != 0 {
				t.Errorf("%s: %+v", key, all)
			}
		}
		last := scrubNow(nodes[0])[1].Last
		if last.DamagedTables+last.DamagedRecords != 0 || last.Records != 2 {
			t.Errorf("the round after the repair: %+v", last)
		}
		nodes[1].Stop()
		env.Restart(nodes, 1)
		env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReplicasEqual(nodes, keys)
		if got := requestScrub(nodes[1], "GET")[1].Last; !got.Ended.Equal(last.Ended) {
			t.Errorf("after a restart: %+v, want %+v", got, last)
		}
	})
}

// The compaction that replaces one corrupt table also replaces its neighbours, before the scrub reaches them.
func TestScrubCountsEveryCorruptTable(t *testing.T) {
	longtest.Heavy(t)
	if !storage.Patched() {
		t.Skip("replacing a corrupt table needs the Badger patches (internal/devtools/badgerpatch); make check runs this test with them")
	}
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, keys := env.StartCluster(3), nodetest.NumberedKeys("k", 3)
		for _, key := range keys {
			nodes[0].Put(key+"?w=all", "value of "+key)
			scrubNow(nodes[0]) // writes the memtable to a table of its own
		}
		for _, key := range keys {
			flipInTable(nodes[1], "value of "+key)
		}
		if s := scrubNow(nodes[0])[1]; s.Last.DamagedTables != len(keys) || s.Unrepaired != 0 {
			t.Errorf("%d tables were corrupt: %+v", len(keys), s)
		}
		env.AwaitReplicasEqual(nodes, keys)
		nodetest.WantNoLoss(t, nodes...)
	})
}

// With n_val=1, the corrupt table is the only source from which its records could still be
// salvaged, so the node keeps it. After the operator has restored the corrupt key, neither a scrub
// nor a restart finds a problem.
func TestCorruptOnlyReplicaIsKeptAndRestored(t *testing.T) {
	if !storage.Patched() {
		t.Skip("finding a corrupt block needs the Badger patches (internal/devtools/badgerpatch); make check runs this test with them")
	}
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":1}`)
		nodes[0].Put("k", "value of k")
		saved := filepath.Join(env.Dir, "saved")
		nodetest.Must(t, nodes[0].BackupJob().Backup(t.Context(), saved, ""))
		scrubNow(nodes[0])
		at := nodetest.PreferenceIndices(nodes, ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"})[0]
		flipInTable(nodes[at], "value of k")
		if s := scrubNow(nodes[0])[at]; s.Last.DamagedTables != 1 || s.Last.TablesLeft != 0 || s.DataLoss == 0 {
			t.Errorf("%+v", s)
		}
		if kept, _ := filepath.Glob(filepath.Join(nodes[at].Config.DataDir, "objects", "damaged", "*.sst")); len(kept) != 1 {
			t.Errorf("the kept tables are %v", kept)
		}
		nodes[at].AcknowledgeAll()
		nodetest.WantErrorWith(t, nodes[0].BackupJob().Backup(t.Context(), filepath.Join(env.Dir, "refused"), ""), "/buckets/b/keys/k: ")
		nodetest.Must(t, nodes[0].BackupJob().Restore(t.Context(), saved))
		nodes[0].Get("k", "value of k")
		nodes[at].Stop()
		env.Restart(nodes, at)
		env.AwaitSettled(nodes...)
		if s := scrubNow(nodes[0])[at]; s.Unrepaired != 0 {
			t.Errorf("after the restore: %+v", s)
		}
		nodetest.WantNoLoss(t, nodes...)
		nodetest.Must(t, nodes[0].BackupJob().Backup(t.Context(), filepath.Join(env.Dir, "afterwards"), ""))
	})
}

func TestScrubReadsHints(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[2].Stop()
		name, stored := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}.Name(), make(chan error, 1)
		nodes[0].Store.Put(storage.Put{
			Key:   storage.Key{Hint: nodes[2].Self().UUID, Partition: nodes[0].View().Ring.Partition(name), Name: name},
			Write: vclock.Write{Value: []byte("value of a hint")}, Done: func(_ vclock.Object, err error) { stored <- err },
		})
		if err := <-stored; err != nil {
			t.Fatal(err)
		}
		if !storage.Patched() {
			// Without the Badger patches a scrub cannot flush the memtable, but a restart also writes the hint to a table.
			nodes[0].Stop()
			env.Restart(nodes, 0)
			env.Await("the restarted node to be ready", func() bool { return nodes[0].Ready() == nil })
		}
		scrubNow(nodes[0])
		flipInTable(nodes[0], "value of a hint")
		requestScrub(nodes[0], "POST")
		if !storage.Patched() { // No scan can pass the corrupt block until a restart has removed it.
			env.Await("the advice", func() bool { return strings.Contains(requestScrub(nodes[0], "GET")[0].Error, "restart the node") })
			return
		}
		env.Await("the scrub", func() bool { return !requestScrub(nodes[0], "GET")[0].Round.Forced })
		if all := requestScrub(nodes[0], "GET"); all[0].Last.DamagedRecords != 1 || all[2].Error == "" || len(nodes[0].AntiEntropy.Status().Dirty) == 0 {
			t.Errorf("%+v, %+v", all, nodes[0].Repair())
		}
	})
}
