package node

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/register"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func lockKey(key string) ring.Key { return ring.Key{Type: "locks", Bucket: "b", Key: key} }

// startWithLocks starts a cluster with the consistent type "locks".
func (env *testEnv) startWithLocks(n int, change ...func(*Config)) []*testNode {
	nodes := env.startCluster(n, append(change, twoPartitions)...)
	env.awaitSettled(nodes...)
	nodes[0].setType(http.StatusNoContent, "locks", `{"consistent":true}`)
	return nodes
}

func (m *testNode) doLock(key string, kind register.Kind, value register.Value) register.Result {
	m.env.t.Helper()
	response, err := m.linearizable.Do(m.env.t.Context(), cas.Request{Key: lockKey(key), Kind: kind, Value: value, Timeout: 5 * time.Second})
	must(m.env.t, err)
	return response.Result
}

func (m *testNode) putLock(key, value string) (version uint64) {
	m.env.t.Helper()
	return m.doLock(key, register.Put, register.Value{ContentType: "text/plain", Body: []byte(value)}).Version
}

// wantLock fails the test unless a linearizable key has the value, or has no value if that is "".
func (m *testNode) wantLock(key, want string) (version uint64) {
	m.env.t.Helper()
	result, got := m.doLock(key, register.Get, register.Value{}), ""
	if result.Value != nil {
		got = string(result.Value.Body)
	}
	if got != want {
		m.env.t.Errorf("%s has the value %q, want %q", key, got, want)
	}
	return result.Version
}

func (m *testNode) lockStorageKey(key string) storage.Key {
	name := lockKey(key).Name()
	return storage.Key{Partition: m.View().Ring.Partition(name), Name: name}
}

func (m *testNode) lockRecord(key string) vclock.Object {
	o, err := m.store.Get(m.lockStorageKey(key))
	must(m.env.t, err)
	return o
}

// promise makes the node's store promise a round, as a proposer would that then crashes.
func (m *testNode) promise(key string, round uint64) {
	m.env.t.Helper()
	done := make(chan error, 1)
	m.store.Vote(storage.Vote{Key: m.lockStorageKey(key), Kind: storage.Prepare, Round: round, Done: func(r storage.VoteResult, err error) {
		if err == nil && !r.Granted {
			err = errors.New("the store has refused to promise the round")
		}
		done <- err
	}})
	must(m.env.t, <-done)
}

func (m *testNode) votesOn(key string) bool {
	_, err := m.store.Peek(m.lockStorageKey(key))
	return !errors.Is(err, storage.ErrRecovering)
}

func wantFloorsAbove(t *testing.T, round uint64, nodes ...*testNode) {
	t.Helper()
	for _, m := range nodes {
		if floor := m.store.Acceptor().Floor; floor <= round {
			t.Errorf("%s has the floor %d, want more than %d", m.cfg.Name, floor, round)
		}
	}
}

func TestLostPromisesAreReplacedByFloors(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startWithLocks(3)
		nodes[0].putLock("k", "v")
		nodes[0].promise("k", 500)
		nodes[2].promise("k", 500)
		nodes[0].stop()
		nodes[2].stop()
		must(t, os.RemoveAll(filepath.Join(nodes[0].cfg.DataDir, "objects")))
		env.restart(nodes, 0)
		env.await("the node without objects", func() bool { return nodes[0].Ready() == nil })
		time.Sleep(5 * time.Second)
		_, _, unreliable := nodes[1].linearizable.HighestPromise(t.Context(), []string{nodes[0].self.UUID})
		if nodes[0].votesOn("k") || len(unreliable) != 1 {
			t.Errorf("without the owner that knows its promise, the node votes: %t, and reports that it has lost promises: %t",
				nodes[0].votesOn("k"), len(unreliable) == 1)
		}
		env.restart(nodes, 2)
		env.await("the node to vote", func() bool { return nodes[0].votesOn("k") })
		wantFloorsAbove(t, 500, nodes...)
		if nodes[0].lockRecord("k").Missing() {
			t.Error("the node votes without the key's state")
		}
		nodes[0].wantLock("k", "v")

		// A corrupt block with the store's promises starts the same procedure.
		before := nodes[1].store.Acceptor().Highest
		if nodes[1].corruptionObserver().MetadataCorrupt(); nodes[1].votesOn("k") {
			t.Error("the node votes although its promises may be corrupt")
		}
		env.await("the node to vote", func() bool { return nodes[1].votesOn("k") })
		wantFloorsAbove(t, before, nodes...)
	})
}

func TestNextOwnersTakeOverPromises(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startWithLocks(1)
		nodes[0].putLock("k", "v")
		nodes[0].promise("k", 500)
		joiner := env.startJoiner("n2", 2, twoPartitions)
		env.await("the joiner to serve reads", func() bool {
			v := joiner.View()
			return v != nil && (v.Ring.Stage() == ring.StageSwitching || v.Ring.Settled())
		})
		wantFloorsAbove(t, 500, joiner)
		joiner.wantLock("k", "v")
	})
}

func TestReapingOfLinearizableKeys(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		clocks := clockOffsets{}
		nodes := env.startWithLocks(3, fastReaping, clocks.attach)
		isReaped := func(key string) bool {
			return !slices.ContainsFunc(nodes, func(m *testNode) bool { return !m.lockRecord(key).Missing() })
		}
		// Each node has promised a later round for one tombstone, and is not clean. One of them leads the reaping.
		unclean := []string{"a", "b", "c"}
		for i, key := range unclean {
			nodes[0].putLock(key, "v")
			nodes[0].doLock(key, register.Delete, register.Value{})
			time.Sleep(time.Second)
			nodes[i].promise(key, uint64(1000*(i+1)))
		}
		nodes[0].doLock("expired", register.Put, register.Value{Body: []byte("v"), Expiry: time.Now().Add(time.Second).UnixMilli()})
		nodes[0].promise("placeholder", 4000)
		for _, m := range nodes[1:] {
			env.storeObject(lockKey("placeholder"), register.Placeholder(), m)
		}
		env.await("the reaping of the placeholder", func() bool { return isReaped("placeholder") })
		time.Sleep(3 * time.Second)
		keys := append(unclean, "expired")
		if slices.ContainsFunc(keys, isReaped) {
			t.Fatal("a key was reaped although its request table is still needed")
		}

		// A Paxos round must replace each of these records before it is reaped.
		before := map[string]register.Ballot{}
		for _, key := range keys {
			before[key] = register.BallotOf(nodes[0].lockRecord(key))
		}
		clocks.set(10*time.Minute, nodes...)
		settled := map[string]bool{}
		env.await("the reaping of the keys", func() bool {
			for _, key := range keys {
				settled[key] = settled[key] || register.BallotOf(nodes[0].lockRecord(key)) > before[key]
			}
			return !slices.ContainsFunc(keys, func(key string) bool { return !isReaped(key) })
		})
		for _, key := range keys {
			if !settled[key] {
				t.Errorf("%s was reaped without a round", key)
			}
			if version := nodes[1].putLock(key, "again"); version <= uint64(before[key]) {
				t.Errorf("%s has the version %d after reaping, and had %d", key, version, before[key])
			}
		}
	})
}

//test:heavy
func TestStaleDirectoryResurrectsNoLinearizableKey(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		clocks := clockOffsets{}
		nodes := env.startWithLocks(3, fastReaping, clocks.attach)
		nodes[0].putLock("gone", "old")
		nodes[0].putLock("stays", "old")
		env.await("the values to reach all owners", func() bool {
			return !nodes[2].lockRecord("gone").Missing() && !nodes[2].lockRecord("stays").Missing()
		})
		rollBack := env.snapshot(nodes, 2)
		nodes[0].doLock("gone", register.Delete, register.Value{})
		clocks.set(10*time.Minute, nodes...)
		env.await("the reaping of the key", func() bool {
			return !slices.ContainsFunc(nodes, func(m *testNode) bool { return !m.lockRecord("gone").Missing() })
		})
		nodes[1].promise("stays", 500)
		nodes[2].promise("stays", 500)
		nodes[2].stop()
		rollBack(".")
		env.restart(nodes, 2)
		env.await("the node to vote", func() bool { return nodes[2].Ready() == nil && nodes[2].votesOn("stays") && nodes[2].votesOn("gone") })
		wantFloorsAbove(t, 500, nodes...)
		if !nodes[2].lockRecord("gone").Missing() {
			t.Error("the node votes with a value that was deleted and reaped")
		}
		nodes[2].wantLock("gone", "")
		nodes[2].wantLock("stays", "old")
	})
}
