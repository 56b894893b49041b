package clustertest

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/model/register"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func lockKey(key string) ring.Key { return ring.Key{Type: "locks", Bucket: "b", Key: key} }

// startWithLocks starts a cluster with the consistent type "locks".
func startWithLocks(env *nodetest.Env, n int, change ...func(*node.Config)) []*nodetest.Node {
	nodes := env.StartCluster(n, append(change, nodetest.TwoPartitions)...)
	env.AwaitSettled(nodes...)
	nodes[0].SetType(http.StatusNoContent, "locks", `{"consistent":true}`)
	return nodes
}

func doLock(m *nodetest.Node, key string, kind register.Kind, value register.Value) register.Result {
	m.Env.T.Helper()
	response, err := m.Linearizable().Do(m.Env.T.Context(), cas.Request{Key: lockKey(key), Kind: kind, Value: value, Timeout: 5 * time.Second})
	nodetest.Must(m.Env.T, err)
	return response.Result
}

func putLock(m *nodetest.Node, key, value string) (version uint64) {
	m.Env.T.Helper()
	return doLock(m, key, register.Put, register.Value{ContentType: "text/plain", Body: []byte(value)}).Version
}

// wantLock fails the test unless a linearizable key has the value, or has no value if that is "".
func wantLock(m *nodetest.Node, key, want string) (version uint64) {
	m.Env.T.Helper()
	result, got := doLock(m, key, register.Get, register.Value{}), ""
	if result.Value != nil {
		got = string(result.Value.Body)
	}
	if got != want {
		m.Env.T.Errorf("%s has the value %q, want %q", key, got, want)
	}
	return result.Version
}

func lockStorageKey(m *nodetest.Node, key string) storage.Key {
	name := lockKey(key).Name()
	return storage.Key{Partition: m.View().Ring.Partition(name), Name: name}
}

func lockRecord(m *nodetest.Node, key string) vclock.Object {
	o, err := m.Store.Get(lockStorageKey(m, key))
	nodetest.Must(m.Env.T, err)
	return o
}

// promise makes the node's store promise a round, as a proposer would that then crashes.
func promise(m *nodetest.Node, key string, round uint64) {
	m.Env.T.Helper()
	done := make(chan error, 1)
	m.Store.Vote(storage.Vote{Key: lockStorageKey(m, key), Kind: storage.Prepare, Round: round, Done: func(r storage.VoteResult, err error) {
		if err == nil && !r.Granted {
			err = errors.New("the store has refused to promise the round")
		}
		done <- err
	}})
	nodetest.Must(m.Env.T, <-done)
}

func votesOn(m *nodetest.Node, key string) bool {
	_, err := m.Store.Peek(lockStorageKey(m, key))
	return !errors.Is(err, storage.ErrRecovering)
}

func wantFloorsAbove(t *testing.T, round uint64, nodes ...*nodetest.Node) {
	t.Helper()
	for _, m := range nodes {
		if floor := m.Store.Acceptor().Floor; floor <= round {
			t.Errorf("%s has the floor %d, want more than %d", m.Config.Name, floor, round)
		}
	}
}

func TestLostPromisesAreReplacedByFloors(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startWithLocks(env, 3)
		putLock(nodes[0], "k", "v")
		promise(nodes[0], "k", 500)
		promise(nodes[2], "k", 500)
		nodes[0].Stop()
		nodes[2].Stop()
		nodetest.Must(t, os.RemoveAll(filepath.Join(nodes[0].Config.DataDir, "objects")))
		env.Restart(nodes, 0)
		env.Await("the node without objects", func() bool { return nodes[0].Ready() == nil })
		time.Sleep(5 * time.Second)
		_, _, unreliable := nodes[1].Linearizable().HighestPromise(t.Context(), []string{nodes[0].Self().UUID})
		if votesOn(nodes[0], "k") || len(unreliable) != 1 {
			t.Errorf("without the owner that knows its promise, the node votes: %t, and reports that it has lost promises: %t",
				votesOn(nodes[0], "k"), len(unreliable) == 1)
		}
		env.Restart(nodes, 2)
		env.Await("the node to vote", func() bool { return votesOn(nodes[0], "k") })
		wantFloorsAbove(t, 500, nodes...)
		if lockRecord(nodes[0], "k").Missing() {
			t.Error("the node votes without the key's state")
		}
		wantLock(nodes[0], "k", "v")

		// A corrupt block with the store's promises starts the same procedure.
		before := nodes[1].Store.Acceptor().Highest
		nodes[1].CorruptionObserver().MetadataCorrupt()
		if votesOn(nodes[1], "k") {
			t.Error("the node votes although its promises may be corrupt")
		}
		env.Await("the node to vote", func() bool { return votesOn(nodes[1], "k") })
		wantFloorsAbove(t, before, nodes...)
	})
}

func TestNextOwnersTakeOverPromises(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startWithLocks(env, 1)
		putLock(nodes[0], "k", "v")
		promise(nodes[0], "k", 500)
		joiner := env.StartJoiner("n2", 2, nodetest.TwoPartitions)
		env.Await("the joiner to serve reads", func() bool {
			v := joiner.View()
			return v != nil && (v.Ring.Stage() == ring.StageSwitching || v.Ring.Settled())
		})
		wantFloorsAbove(t, 500, joiner)
		wantLock(joiner, "k", "v")
	})
}

// One reaping round settles at most 4,096 keys.
func TestReapingOfManyLinearizableKeysDoesNotPause(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		m := startWithLocks(env, 1, clocks.Attach, func(c *node.Config) { c.ReapAfter, c.Durability = 20*time.Second, storage.OS })[0]
		keys := nodetest.NumberedKeys("k", 4096+16)
		for _, key := range keys {
			doLock(m, key, register.Put, register.Value{Body: []byte("v"), Expiry: time.Now().Add(time.Second).UnixMilli()})
		}

		// A sole member removes data by a later time only if it has started with that time.
		m.Stop()
		clocks.Set(10*time.Minute, m)
		m = env.Start(m.Config)
		env.Await("the restart", func() bool { return m.Ready() == nil })

		awaitUnsettled := func(limit int) {
			env.Await("Paxos rounds for the keys", func() bool {
				time.Sleep(time.Second)
				keys = slices.DeleteFunc(keys, func(key string) bool { return !lockRecord(m, key).Expires() })
				return len(keys) <= limit
			})
		}
		awaitUnsettled(16)
		start := time.Now()
		if awaitUnsettled(0); time.Since(start) >= 15*time.Second {
			t.Errorf("the last keys waited for %v", time.Since(start))
		}
	})
}

func TestReapingOfLinearizableKeys(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes := startWithLocks(env, 3, nodetest.FastReaping, clocks.Attach)
		isReaped := func(key string) bool {
			return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool { return !lockRecord(m, key).Missing() })
		}
		// Each node has promised a later round for one tombstone, and is not clean. One of them leads the reaping.
		unclean := []string{"a", "b", "c"}
		for i, key := range unclean {
			putLock(nodes[0], key, "v")
			doLock(nodes[0], key, register.Delete, register.Value{})
			time.Sleep(time.Second)
			promise(nodes[i], key, uint64(1000*(i+1)))
		}
		doLock(nodes[0], "expired", register.Put, register.Value{Body: []byte("v"), Expiry: time.Now().Add(time.Second).UnixMilli()})
		promise(nodes[0], "placeholder", 4000)
		for _, m := range nodes[1:] {
			env.StoreObject(lockKey("placeholder"), register.Placeholder(), m)
		}
		env.Await("the reaping of the placeholder", func() bool { return isReaped("placeholder") })
		time.Sleep(3 * time.Second)
		keys := append(unclean, "expired")
		if slices.ContainsFunc(keys, isReaped) {
			t.Fatal("a key was reaped although its request table is still needed")
		}

		// A Paxos round must replace each of these records before it is reaped.
		before := map[string]register.Ballot{}
		for _, key := range keys {
			before[key] = register.BallotOf(lockRecord(nodes[0], key))
		}
		clocks.Set(10*time.Minute, nodes...)
		settled := map[string]bool{}
		env.Await("the reaping of the keys", func() bool {
			for _, key := range keys {
				settled[key] = settled[key] || register.BallotOf(lockRecord(nodes[0], key)) > before[key]
			}
			return !slices.ContainsFunc(keys, func(key string) bool { return !isReaped(key) })
		})
		for _, key := range keys {
			if !settled[key] {
				t.Errorf("%s was reaped without a round", key)
			}
			if version := putLock(nodes[1], key, "again"); version <= uint64(before[key]) {
				t.Errorf("%s has the version %d after reaping, and had %d", key, version, before[key])
			}
		}
	})
}

func TestStaleDirectoryResurrectsNoLinearizableKey(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes := startWithLocks(env, 3, nodetest.FastReaping, clocks.Attach)
		putLock(nodes[0], "gone", "old")
		putLock(nodes[0], "stays", "old")
		env.Await("the values to reach all owners", func() bool {
			return !lockRecord(nodes[2], "gone").Missing() && !lockRecord(nodes[2], "stays").Missing()
		})
		rollBack := env.Snapshot(nodes, 2)
		doLock(nodes[0], "gone", register.Delete, register.Value{})
		clocks.Set(10*time.Minute, nodes...)
		env.Await("the reaping of the key", func() bool {
			return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool { return !lockRecord(m, "gone").Missing() })
		})
		promise(nodes[1], "stays", 500)
		promise(nodes[2], "stays", 500)
		nodes[2].Stop()
		rollBack(".")
		env.Restart(nodes, 2)
		env.Await("the node to vote", func() bool { return nodes[2].Ready() == nil && votesOn(nodes[2], "stays") && votesOn(nodes[2], "gone") })
		wantFloorsAbove(t, 500, nodes...)
		if !lockRecord(nodes[2], "gone").Missing() {
			t.Error("the node votes with a value that was deleted and reaped")
		}
		wantLock(nodes[2], "gone", "")
		wantLock(nodes[2], "stays", "old")
	})
}
