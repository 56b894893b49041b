package clustertest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// movedValues has a key of each data type, an operation, and the value after applying the operation
// three times.
var movedValues = []struct{ path, operation, value string }{
	{"/buckets/b/counters/k", "2", "6"},
	{"/types/counters/buckets/b/datatypes/k", "5", "15"},
	{"/types/sets/buckets/b/datatypes/k", `{"add":"e#"}`, `["e0","e1","e2"]`},
	{"/types/gsets/buckets/b/datatypes/k", `{"add":"e#"}`, `["e0","e1","e2"]`},
	{"/types/hlls/buckets/b/datatypes/k", `{"add":"e#"}`, "3"},
	{"/types/maps/buckets/b/datatypes/k", `{"update":{"n_counter":1,"r_register":"r#"}}`, `{"n_counter":3,"r_register":"r2"}`},
}

// postMovedValues applies the operations of movedValues, with the round in place of "#".
func postMovedValues(m *nodetest.Node, round int) {
	m.Env.T.Helper()
	for _, v := range movedValues {
		postOperation(m, v.path, strings.ReplaceAll(v.operation, "#", fmt.Sprint(round)))
	}
}

func postOperation(m *nodetest.Node, path, operation string, headers ...string) {
	m.Env.T.Helper()
	m.Want(http.StatusNoContent, "POST", path, operation, append(headers, "Content-Type", "application/json")...)
}

// wantJSONValue reads a value of a data type from all its owners, and compares its JSON.
func wantJSONValue(m *nodetest.Node, path, want string) {
	m.Env.T.Helper()
	got := m.Want(http.StatusOK, "GET", path+"?r=all", "").Body
	var body struct{ Value json.RawMessage }
	if json.Unmarshal([]byte(got), &body) == nil {
		got = string(body.Value)
	}
	if got != want {
		m.Env.T.Errorf("%s: %s is %.200s, want %.200s", m.Config.Name, path, got, want)
	}
}

func wantMovedValues(m *nodetest.Node) {
	m.Env.T.Helper()
	for _, v := range movedValues {
		wantJSONValue(m, v.path, v.value)
	}
}

// deleteMovedValues deletes the keys of movedValues.
func deleteMovedValues(m *nodetest.Node) {
	m.Env.T.Helper()
	for _, v := range movedValues {
		m.Want(http.StatusNoContent, "DELETE", strings.NewReplacer("/datatypes/", "/keys/", "/counters/k", "/keys/k").Replace(v.path), "")
	}
}

func awaitNoObjects(env *nodetest.Env, nodes []*nodetest.Node) {
	env.T.Helper()
	env.Await("all objects to be reaped", func() bool { return len(nodetest.MergedObjects(nodes...)) == 0 })
}

func TestTypedValuesSurviveHandoffJoinAndLeave(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4, nodetest.FastReaping, func(c *node.Config) { c.Partitions = 4 })
		postMovedValues(nodes[0], 0)
		nodes[1].StopAbruptly()
		env.Await("the member to be down", func() bool { return slices.Contains(nodes[0].View().Alive, false) })
		postMovedValues(nodes[0], 1)
		hasHints := func(m *nodetest.Node) bool { return m != nodes[1] && len(m.Store.Hints()) > 0 }
		env.Await("a hint to be stored", func() bool { return slices.ContainsFunc(nodes, hasHints) })
		env.Restart(nodes, 1)
		env.Await("the hints to be delivered", func() bool { return !slices.ContainsFunc(nodes, hasHints) })
		// No read has repaired the member.
		all := nodetest.MergedObjects(nodes...)
		for name, o := range nodetest.MergedObjects(nodes[1]) {
			if !o.Equal(all[name]) {
				t.Errorf("the member that was down has an old version of %q", name)
			}
		}

		nodes = append(nodes, env.StartJoiner("n5", 5, nodetest.FastReaping))
		env.AwaitSettled(nodes...)
		nodetest.Must(t, nodes[0].Reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{nodes[1].Self().UUID}}))
		left := nodes[1]
		nodes = slices.Delete(nodes, 1, 2)
		env.AwaitSettled(nodes...)
		<-left.Exited
		postMovedValues(nodes[3], 2)
		wantMovedValues(nodes[3])

		deleteMovedValues(nodes[1])
		awaitNoObjects(env, nodes)
		postMovedValues(nodes[2], 7)
		for i, want := range []string{"2", "5", `["e7"]`, `["e7"]`, "1", `{"n_counter":1,"r_register":"r7"}`} {
			wantJSONValue(nodes[0], movedValues[i].path, want)
		}
	})
}

func TestTypedValuesAreRestoredAndRevived(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions, func(c *node.Config) { c.ReapAfter = 20 * time.Second })
		m := nodes[0]
		for round := range 3 {
			postMovedValues(nodes[round], round)
		}
		saved, _ := m.BackUp("saved", "")
		m.RestoreFrom(saved, backup.Options{}, "unchanged:6")
		deleteMovedValues(m)
		m.RestoreFrom(saved, backup.Options{}, "deleted:6")
		m.RestoreFrom(saved, backup.Options{Revive: true}, "revived:6")
		nodes[1].RestoreFrom(saved, backup.Options{Revive: true}, "unchanged:6")
		wantMovedValues(m)

		deleteMovedValues(m)
		awaitNoObjects(env, nodes)
		postOperation(m, movedValues[1].path, "1")
		m.RestoreFrom(saved, backup.Options{Revive: true}, "revived:5 rewritten:1")
		wantJSONValue(m, movedValues[1].path, "1")
		postOperation(m, movedValues[1].path, "14")
		wantMovedValues(m)

		other := env.Start(env.Config("other", 9, 1))
		env.AwaitSettled(other)
		other.RestoreFrom(saved, backup.Options{}, "restored:6")
		other.RestoreFrom(saved, backup.Options{Revive: true}, "unchanged:6")
		wantMovedValues(other)
	})
}

// storeEmptyJoin stores a set whose two siblings are live, although their join is empty. They are the
// results of two concurrent deletes, each of which has seen one of two concurrent adds.
func storeEmptyJoin(env *nodetest.Env, k ring.Key, nodes []*nodetest.Node) {
	apply := func(o vclock.Object, run uint64, u crdt.Update) vclock.Object {
		r, _, err := crdt.Apply(vclock.Record{Object: o}, &u, crdt.Replica{
			Actors: vclock.NewActors(run), Time: vclock.TimeOf(time.Now()), Now: time.Now(), MaxBytes: 1 << 20,
		})
		nodetest.Must(env.T, err)
		return r.Object
	}
	add, _, err := crdt.ParseOperation(crdt.Set, []byte(`{"add":"a"}`))
	nodetest.Must(env.T, err)
	a, b := apply(vclock.Object{}, 1, crdt.Update{Operation: add}), apply(vclock.Object{}, 2, crdt.Update{Operation: add})
	both, _ := vclock.Merge(a, b)
	o, _ := vclock.Merge(apply(both, 3, crdt.Update{Operation: crdt.Delete(crdt.Set), Context: a.Clock, HasContext: true}),
		apply(both, 4, crdt.Update{Operation: crdt.Delete(crdt.Set), Context: b.Clock, HasContext: true}))
	env.StoreObject(k, o, nodes...)
}

func TestTypedBucketIsListedCountedAndDropped(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions, nodetest.FastReaping)
		const bucket = "/types/sets/buckets/b"
		m, c := nodes[0], newClient(nodes[0], nil)
		wantKeys := func(want ...string) {
			t.Helper()
			var list struct{ Keys []string }
			nodetest.Must(t, json.Unmarshal([]byte(m.Want(http.StatusOK, "GET", bucket+"/keys?keys=true", "").Body), &list))
			count, err := c.Count(t.Context(), bucketB("sets"), client.ListOptions{})
			slices.Sort(list.Keys)
			if !slices.Equal(list.Keys, want) || count != int64(len(want)) || err != nil {
				t.Errorf("the list is %q and the count is %d (%v), want %q", list.Keys, count, err, want)
			}
		}
		for _, key := range []string{"deleted", "emptied", "full"} {
			postOperation(m, bucket+"/datatypes/"+key, `{"add":"a"}`)
		}
		postOperation(m, bucket+"/datatypes/expiring", `{"add":"a"}`, "X-Cartwheel-Expires", "+5s")
		postOperation(m, bucket+"/datatypes/emptied", `{"remove":"a"}`)
		m.Want(http.StatusNoContent, "DELETE", bucket+"/keys/deleted", "")
		wantKeys("emptied", "expiring", "full")
		time.Sleep(6 * time.Second)
		wantKeys("emptied", "full")

		storeEmptyJoin(env, ring.Key{Type: "sets", Bucket: "b", Key: "hollow"}, nodes)
		m.Want(http.StatusNotFound, "GET", bucket+"/datatypes/hollow", "")
		if got := exportText(t, c, "sets"); got != `{"key":"emptied","datatype":"set","value":[]}`+"\n"+`{"key":"full","datatype":"set","value":["a"]}`+"\n" {
			t.Errorf("the export is:\n%s", got)
		}

		cutoff := time.Now().UTC().Format(time.RFC3339Nano)
		time.Sleep(time.Second)
		postOperation(m, bucket+"/datatypes/full", `{"add":"b"}`)
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "DELETE", bucket+"?confirm=b&before="+cutoff, ""), `"dropped":2,"kept":1,"done":true`)
		wantKeys("full")
		wantJSONValue(m, bucket+"/datatypes/full", `["a","b"]`)
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "DELETE", bucket+"?confirm=b", ""), `"dropped":1,"kept":0,"done":true`)
		wantKeys()
		for _, o := range nodetest.MergedObjects(nodes...) {
			if crdt.TypeOf(o) != crdt.Set {
				t.Errorf("the drop has left a tombstone without a state: %v", o)
			}
		}
		awaitNoObjects(env, nodes)
	})
}
