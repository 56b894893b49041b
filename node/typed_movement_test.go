package node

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
	"cartwheel/internal/data/crdt"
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
func (m *testNode) postMovedValues(round int) {
	m.env.t.Helper()
	for _, v := range movedValues {
		m.postOperation(v.path, strings.ReplaceAll(v.operation, "#", fmt.Sprint(round)))
	}
}

func (m *testNode) postOperation(path, operation string, headers ...string) {
	m.env.t.Helper()
	m.want(http.StatusNoContent, "POST", path, operation, append(headers, "Content-Type", "application/json")...)
}

// wantJSONValue reads a value of a data type from all its owners, and compares its JSON.
func (m *testNode) wantJSONValue(path, want string) {
	m.env.t.Helper()
	got := m.want(http.StatusOK, "GET", path+"?r=all", "").body
	var body struct{ Value json.RawMessage }
	if json.Unmarshal([]byte(got), &body) == nil {
		got = string(body.Value)
	}
	if got != want {
		m.env.t.Errorf("%s: %s is %.200s, want %.200s", m.cfg.Name, path, got, want)
	}
}

func (m *testNode) wantMovedValues() {
	m.env.t.Helper()
	for _, v := range movedValues {
		m.wantJSONValue(v.path, v.value)
	}
}

// deleteMovedValues deletes the keys of movedValues.
func (m *testNode) deleteMovedValues() {
	m.env.t.Helper()
	for _, v := range movedValues {
		m.want(http.StatusNoContent, "DELETE", strings.NewReplacer("/datatypes/", "/keys/", "/counters/k", "/keys/k").Replace(v.path), "")
	}
}

func (env *testEnv) awaitNoObjects(nodes []*testNode) {
	env.t.Helper()
	env.await("all objects to be reaped", func() bool { return len(mergedObjects(nodes...)) == 0 })
}

func TestTypedValuesSurviveHandoffJoinAndLeave(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(4, fastReaping, func(c *Config) { c.Partitions = 4 })
		nodes[0].postMovedValues(0)
		nodes[1].stopAbruptly()
		env.await("the member to be down", func() bool { return slices.Contains(nodes[0].View().Alive, false) })
		nodes[0].postMovedValues(1)
		hasHints := func(m *testNode) bool { return m != nodes[1] && len(m.store.Hints()) > 0 }
		env.await("a hint to be stored", func() bool { return slices.ContainsFunc(nodes, hasHints) })
		env.restart(nodes, 1)
		env.await("the hints to be delivered", func() bool { return !slices.ContainsFunc(nodes, hasHints) })
		// No read has repaired the member.
		all := mergedObjects(nodes...)
		for name, o := range mergedObjects(nodes[1]) {
			if !o.Equal(all[name]) {
				t.Errorf("the member that was down has an old version of %q", name)
			}
		}

		nodes = append(nodes, env.startJoiner("n5", 5, fastReaping))
		env.awaitSettled(nodes...)
		must(t, nodes[0].reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{nodes[1].self.UUID}}))
		left := nodes[1]
		nodes = slices.Delete(nodes, 1, 2)
		env.awaitSettled(nodes...)
		<-left.exited
		nodes[3].postMovedValues(2)
		nodes[3].wantMovedValues()

		nodes[1].deleteMovedValues()
		env.awaitNoObjects(nodes)
		nodes[2].postMovedValues(7)
		for i, want := range []string{"2", "5", `["e7"]`, `["e7"]`, "1", `{"n_counter":1,"r_register":"r7"}`} {
			nodes[0].wantJSONValue(movedValues[i].path, want)
		}
	})
}

func TestTypedValuesAreRestoredAndRevived(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, twoPartitions, func(c *Config) { c.ReapAfter = 20 * time.Second })
		m := nodes[0]
		for round := range 3 {
			nodes[round].postMovedValues(round)
		}
		saved, _ := m.backUp("saved", "")
		m.restoreFrom(saved, backup.Options{}, "unchanged:6")
		m.deleteMovedValues()
		m.restoreFrom(saved, backup.Options{}, "deleted:6")
		m.restoreFrom(saved, backup.Options{Revive: true}, "revived:6")
		nodes[1].restoreFrom(saved, backup.Options{Revive: true}, "unchanged:6")
		m.wantMovedValues()

		m.deleteMovedValues()
		env.awaitNoObjects(nodes)
		m.postOperation(movedValues[1].path, "1")
		m.restoreFrom(saved, backup.Options{Revive: true}, "revived:5 rewritten:1")
		m.wantJSONValue(movedValues[1].path, "1")
		m.postOperation(movedValues[1].path, "14")
		m.wantMovedValues()

		other := env.start(env.config("other", 9, 1))
		env.awaitSettled(other)
		other.restoreFrom(saved, backup.Options{}, "restored:6")
		other.restoreFrom(saved, backup.Options{Revive: true}, "unchanged:6")
		other.wantMovedValues()
	})
}

// storeEmptyJoin stores a set whose two siblings are live, although their join is empty. They are the
// results of two concurrent deletes, each of which has seen one of two concurrent adds.
func (env *testEnv) storeEmptyJoin(k ring.Key, nodes []*testNode) {
	apply := func(o vclock.Object, run uint64, u crdt.Update) vclock.Object {
		r, _, err := crdt.Apply(vclock.Record{Object: o}, &u, crdt.Replica{
			Actors: vclock.NewActors(run), Time: vclock.TimeOf(time.Now()), Now: time.Now(), MaxBytes: 1 << 20,
		})
		must(env.t, err)
		return r.Object
	}
	add, _, err := crdt.ParseOperation(crdt.Set, []byte(`{"add":"a"}`))
	must(env.t, err)
	a, b := apply(vclock.Object{}, 1, crdt.Update{Operation: add}), apply(vclock.Object{}, 2, crdt.Update{Operation: add})
	both, _ := vclock.Merge(a, b)
	o, _ := vclock.Merge(apply(both, 3, crdt.Update{Operation: crdt.Delete(crdt.Set), Context: a.Clock, HasContext: true}),
		apply(both, 4, crdt.Update{Operation: crdt.Delete(crdt.Set), Context: b.Clock, HasContext: true}))
	env.storeObject(k, o, nodes...)
}

func TestTypedBucketIsListedCountedAndDropped(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, twoPartitions, fastReaping)
		const bucket = "/types/sets/buckets/b"
		m, c := nodes[0], nodes[0].newClient(nil)
		wantKeys := func(want ...string) {
			t.Helper()
			var list struct{ Keys []string }
			must(t, json.Unmarshal([]byte(m.want(http.StatusOK, "GET", bucket+"/keys?keys=true", "").body), &list))
			count, err := c.Count(t.Context(), bucketB("sets"), client.ListOptions{})
			if slices.Sort(list.Keys); !slices.Equal(list.Keys, want) || count != int64(len(want)) || err != nil {
				t.Errorf("the list is %q and the count is %d (%v), want %q", list.Keys, count, err, want)
			}
		}
		for _, key := range []string{"deleted", "emptied", "full"} {
			m.postOperation(bucket+"/datatypes/"+key, `{"add":"a"}`)
		}
		m.postOperation(bucket+"/datatypes/expiring", `{"add":"a"}`, "X-Cartwheel-Expires", "+5s")
		m.postOperation(bucket+"/datatypes/emptied", `{"remove":"a"}`)
		m.want(http.StatusNoContent, "DELETE", bucket+"/keys/deleted", "")
		wantKeys("emptied", "expiring", "full")
		time.Sleep(6 * time.Second)
		wantKeys("emptied", "full")

		env.storeEmptyJoin(ring.Key{Type: "sets", Bucket: "b", Key: "hollow"}, nodes)
		m.want(http.StatusNotFound, "GET", bucket+"/datatypes/hollow", "")
		if got := exportText(t, c, "sets"); got != `{"key":"emptied","datatype":"set","value":[]}`+"\n"+`{"key":"full","datatype":"set","value":["a"]}`+"\n" {
			t.Errorf("the export is:\n%s", got)
		}

		cutoff := time.Now().UTC().Format(time.RFC3339Nano)
		time.Sleep(time.Second)
		m.postOperation(bucket+"/datatypes/full", `{"add":"b"}`)
		wantContains(t, nodes[1].want(http.StatusOK, "DELETE", bucket+"?confirm=b&before="+cutoff, ""), `"dropped":2,"kept":1,"done":true`)
		wantKeys("full")
		m.wantJSONValue(bucket+"/datatypes/full", `["a","b"]`)
		wantContains(t, nodes[1].want(http.StatusOK, "DELETE", bucket+"?confirm=b", ""), `"dropped":1,"kept":0,"done":true`)
		wantKeys()
		for _, o := range mergedObjects(nodes...) {
			if crdt.TypeOf(o) != crdt.Set {
				t.Errorf("the drop has left a tombstone without a state: %v", o)
			}
		}
		env.awaitNoObjects(nodes)
	})
}
