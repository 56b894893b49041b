package faults

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/tools/chaos/control"
)

// TestLinearizableKeys runs its parts on one cluster of three nodes. Each part leaves all nodes up.
func TestLinearizableKeys(t *testing.T) {
	t.Parallel()
	c := startLinearizableCluster(t)
	_ = t.Run("each race has one winner", c.testRaces) &&
		t.Run("a counter is exact while nodes are killed", c.testCounter) &&
		t.Run("a hot key survives its first owner", c.testHotKey) &&
		t.Run("a minority refuses only linearizable keys", c.testMinority)
}

var (
	consistentBucket = client.Bucket{Type: "consistent", Name: "b"}
	linearizably     = client.Quorum{Consistency: client.ConsistencyLinearizable}
)

// linearizableCluster is a cluster with fault injection in which consistentBucket can be used.
type linearizableCluster struct {
	chaos *control.Client
	names []string
	nodes []*client.Client // one for each node; they never retry, so the tests see every failure
}

// sized returns long for "make test-long", and short otherwise.
func sized(short, long int) int {
	if longtest.Enabled() {
		return long
	}
	return short
}

func startLinearizableCluster(t *testing.T) *linearizableCluster {
	t.Helper()
	c := &linearizableCluster{names: []string{"n1", "n2", "n3"}}
	d := lab.StartChaosDev(t, len(c.names))
	var err error
	if c.chaos, err = control.New("http://" + e2e.Addr(d.Port+e2e.ChaosOffset)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.chaos.Close)
	for i := range c.names {
		node, err := client.New(client.Config{Endpoints: []string{d.HTTPAddr(i)}, Retries: -1, Timeout: e2e.ShortTimeout})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(node.Close)
		c.nodes = append(c.nodes, node)
	}
	c.awaitAllNodes(t) // The first write creates the bucket type.
	return c
}

func putText(ctx context.Context, node *client.Client, key, text string, conditions client.Conditions) (*client.Object, error) {
	value := client.Value{ContentType: "text/plain", Body: []byte(text)}
	return node.Put(ctx, consistentBucket.Key(key), value, client.PutOptions{Quorum: linearizably, Conditions: conditions})
}

// expectText returns an error unless a read through the node returns the text.
func expectText(ctx context.Context, node *client.Client, key, text string) error {
	obj, err := node.Get(ctx, consistentBucket.Key(key), client.GetOptions{Quorum: linearizably})
	if err == nil && string(obj.Values[0].Body) != text {
		err = fmt.Errorf("%s has the value %q, want %q", key, obj.Values[0].Body, text)
	}
	return err
}

// awaitMembers waits until a node is ready and sees exactly count members as up.
func (c *linearizableCluster) awaitMembers(t *testing.T, node, count int) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, fmt.Sprintf("%s sees %d members", c.names[node], count), func() error {
		view, err := c.nodes[node].Cluster(t.Context())
		if err == nil && (!view.Ready || e2e.CountAlive(view.Members) != count) {
			err = fmt.Errorf("it sees %d, and its readiness is %t", e2e.CountAlive(view.Members), view.Ready)
		}
		return err
	})
}

// awaitAllNodes waits until every node sees all members and accepts linearizable writes.
func (c *linearizableCluster) awaitAllNodes(t *testing.T) {
	t.Helper()
	for i, node := range c.nodes {
		c.awaitMembers(t, i, len(c.nodes))
		e2e.Eventually(t, e2e.ShortTimeout, c.names[i]+" accepts linearizable writes", func() error {
			_, err := putText(t.Context(), node, "probe", "", client.Conditions{})
			return err
		})
	}
}

func (c *linearizableCluster) apply(t *testing.T, steps []control.Step) {
	t.Helper()
	if _, err := c.chaos.Apply(t.Context(), steps); err != nil {
		t.Fatal(err)
	}
}

// owners returns the names of a key's owners, in the order of its preference list.
func (c *linearizableCluster) owners(t *testing.T, key string) []string {
	t.Helper()
	var e e2e.Explanation
	query := url.Values{"type": {consistentBucket.Type}, "bucket": {consistentBucket.Name}, "key": {key}}
	if err := c.nodes[0].GetJSON(t.Context(), "/cluster/explain", query, &e); err != nil || len(e.Preference) != len(c.nodes) {
		t.Fatalf("the preference list is %v: %v", e.Preference, err)
	}
	return e.Preference
}

// testRaces lets 16 clients create the same key at once, through all nodes. Every loser must be
// told the winner's version.
func (c *linearizableCluster) testRaces(t *testing.T) {
	const racers = 16
	for race := range sized(50, 10_000) {
		key, start := "race-"+strconv.Itoa(race), make(chan struct{})
		var objects [racers]*client.Object
		var errs [racers]error
		var wg sync.WaitGroup
		for i := range racers {
			wg.Go(func() {
				<-start
				objects[i], errs[i] = putText(t.Context(), c.nodes[i%len(c.nodes)], key, strconv.Itoa(i), client.Conditions{IfAbsent: true})
			})
		}
		close(start)
		wg.Wait()
		winner := slices.Index(errs[:], nil)
		if winner < 0 {
			t.Fatalf("%s has no winner: %v", key, errs)
		}
		for i, err := range errs {
			if refusal, ok := errors.AsType[*client.ConditionError](err); i != winner && (!ok || refusal.Version != objects[winner].Version) {
				t.Fatalf("client %d has won %s with version %d, but client %d got the error %v", winner, key, objects[winner].Version, i, err)
			}
		}
		if err := expectText(t.Context(), c.nodes[race%len(c.nodes)], key, strconv.Itoa(winner)); err != nil {
			t.Fatal(err)
		}
	}
}

// testHotKey has 64 clients overwrite one key, and then kills the owner that proposes its writes.
func (c *linearizableCluster) testHotKey(t *testing.T) {
	const key, writers = "hot", 64
	var writes sync.Map // the value of each version
	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			for n := range sized(5, 500) {
				text := fmt.Sprintf("%d.%d", i, n)
				obj, err := putText(t.Context(), c.nodes[i%len(c.nodes)], key, text, client.Conditions{})
				if err != nil {
					t.Errorf("write %s: %v", text, err)
					return
				}
				if other, taken := writes.LoadOrStore(obj.Version, text); taken {
					t.Errorf("the writes %s and %s both have version %d", other, text, obj.Version)
				}
			}
		})
	}
	if wg.Wait(); t.Failed() {
		return
	}
	var last uint64
	var lastText string
	for version, text := range writes.Range {
		if version.(uint64) > last {
			last, lastText = version.(uint64), text.(string)
		}
	}

	owners := c.owners(t, key)
	survivor, killedAt := c.nodes[e2e.NodeIndex(t, owners[2])], time.Now()
	c.apply(t, control.NodeSteps("kill", owners[0]))
	e2e.Eventually(t, e2e.ShortTimeout, "the last write can be read", func() error { return expectText(t.Context(), survivor, key, lastText) })
	readGap := time.Since(killedAt)
	e2e.Eventually(t, e2e.ShortTimeout, "the key can be written", func() error {
		obj, err := putText(t.Context(), survivor, key, "after", client.Conditions{})
		if err == nil && obj.Version <= last {
			t.Fatalf("version %d follows version %d", obj.Version, last)
		}
		return err
	})
	t.Logf("after the kill of its first owner, the key was read within %v and written within %v",
		readGap.Round(time.Millisecond), time.Since(killedAt).Round(time.Millisecond))
	c.apply(t, control.NodeSteps("start", owners[0]))
	c.awaitAllNodes(t)
}

// testMinority isolates a node that is the first owner of some keys and not of others. Until that
// node has noticed the partition, the outcome of a write may be unknown, so the test waits for that.
func (c *linearizableCluster) testMinority(t *testing.T) {
	var keys []string
	for i, firstOwners := 0, map[string]bool{}; len(firstOwners) < len(c.nodes); i++ {
		if key := "split-" + strconv.Itoa(i); !firstOwners[c.owners(t, key)[0]] {
			firstOwners[c.owners(t, key)[0]], keys = true, append(keys, key)
		}
	}
	ctx, minority, majority := t.Context(), c.nodes[0], c.nodes[1]
	for _, key := range keys {
		if _, err := putText(ctx, minority, key, "before", client.Conditions{}); err != nil {
			t.Fatal(err)
		}
	}
	c.apply(t, control.PartitionSteps(c.names[:1], c.names[1:]))
	if !longtest.Enabled() {
		// Gossip takes ten seconds to report a node as down, but a node that starts has seen no other node.
		c.apply(t, append(control.NodeSteps("kill", c.names[0]), control.NodeSteps("start", c.names[0])...))
	}
	c.awaitMembers(t, 0, 1)
	for _, key := range keys {
		_, err := putText(ctx, minority, key, "refused", client.Conditions{})
		if refusal, ok := errors.AsType[*client.QuorumError](err); !ok || !refusal.NotApplied {
			t.Errorf("a write of %s in the minority got the error %v, want a write that was not applied", key, err)
		}
		_, err = minority.Get(ctx, consistentBucket.Key(key), client.GetOptions{Quorum: linearizably})
		if _, ok := errors.AsType[*client.QuorumError](err); !ok {
			t.Errorf("a read of %s in the minority got the error %v, want 503", key, err)
		}
	}
	ordinary, one := client.Bucket{Name: "ordinary"}.Key("k"), client.Quorum{R: "1", W: "1"}
	if _, err := minority.Put(ctx, ordinary, client.Value{Body: []byte("v")}, client.PutOptions{Quorum: one}); err != nil {
		t.Errorf("an ordinary write in the minority: %v", err)
	}
	if obj, err := minority.Get(ctx, ordinary, client.GetOptions{Quorum: one}); err != nil || string(obj.Values[0].Body) != "v" {
		t.Errorf("an ordinary read in the minority returned %+v, %v", obj, err)
	}
	e2e.Eventually(t, e2e.ShortTimeout, "the majority accepts writes", func() error {
		_, err := putText(ctx, majority, "majority", "during", client.Conditions{})
		return err
	})
	c.apply(t, control.HealSteps())
	c.awaitAllNodes(t)
	for _, node := range c.nodes {
		errs := []error{expectText(ctx, node, "majority", "during")}
		for _, key := range keys {
			errs = append(errs, expectText(ctx, node, key, "before"))
		}
		if err := errors.Join(errs...); err != nil {
			t.Errorf("after the partition: %v", err)
		}
	}
}
