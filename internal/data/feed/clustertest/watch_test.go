package clustertest

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/feed"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// feedClient follows bucket b, and keeps the last value of each key.
type feedClient struct {
	t       *testing.T
	watcher *feed.Watcher
	cursor  string
	waiting string
	values  map[string]string
}

func watch(m *nodetest.Node, since string) (*feed.Watcher, error) {
	return m.Feed().Watch(context.Background(), feed.Options{Bucket: "b", Since: since})
}

func newFeedClient(m *nodetest.Node, since string) *feedClient {
	c := &feedClient{t: m.Env.T, cursor: since, values: map[string]string{}}
	c.moveTo(m)
	return c
}

// moveTo continues the feed at another node.
func (c *feedClient) moveTo(m *nodetest.Node) {
	c.t.Helper()
	c.close()
	var err error
	c.watcher, err = watch(m, c.cursor)
	nodetest.Must(c.t, err)
}

func (c *feedClient) close() {
	if c.watcher != nil {
		c.watcher.Close()
	}
}

// follow reads the feed for the given time, and returns the sorted keys of its events.
func (c *feedClient) follow(d time.Duration) (keys []string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	for {
		u, err := c.watcher.Next(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			slices.Sort(keys)
			return keys
		}
		nodetest.Must(c.t, err)
		for _, e := range u.Events {
			keys = append(keys, e.Key)
			delete(c.values, e.Key)
			if e.Object.Lives(time.Now(), false) {
				c.values[e.Key] = joinValues(e.Object)
			}
		}
		if u.Cursor != "" {
			c.cursor, c.waiting = u.Cursor, u.Waiting
		}
	}
}

func joinValues(o vclock.Object) string {
	var values []string
	for _, sibling := range o.Shown() {
		values = append(values, string(sibling.Value))
	}
	slices.Sort(values)
	return strings.Join(values, ",")
}

func (c *feedClient) wantValues(want map[string]string) {
	c.t.Helper()
	c.follow(15 * time.Second)
	if !maps.Equal(c.values, want) {
		c.t.Errorf("the feed has shown %v, want %v", c.values, want)
	}
}

func feedMetric(m *nodetest.Node, name string) float64 {
	for _, sample := range m.Feed().Workers()[0].Metrics() {
		if sample.Name == name {
			return sample.Value
		}
	}
	m.Env.T.Fatalf("there is no metric %s", name)
	return 0
}

func TestFeedContinuesAtAnyNode(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Put("old", "1")
		if _, err := watch(nodes[0], "now"); !errors.Is(err, feed.ErrOff) {
			t.Fatalf("watching a bucket without a feed: %v", err)
		}
		nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		now, all := newFeedClient(nodes[0], "now"), newFeedClient(nodes[0], "all")
		defer now.close()
		defer all.close()
		nodes[1].Put("a", "2")
		now.wantValues(map[string]string{"a": "2"})
		all.wantValues(map[string]string{"a": "2", "old": "1"})
		if n := feedMetric(nodes[0], "changes_streams"); n != 1 {
			t.Errorf("two watchers that have caught up use %v streams", n)
		}

		nodes[0].Stop()
		nodes[1].Delete("a")
		nodes[2].Put("c", "3")
		now.moveTo(nodes[2])
		now.wantValues(map[string]string{"c": "3"})
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		all.moveTo(nodes[0])
		all.wantValues(map[string]string{"c": "3", "old": "1"})
	})
}

func TestMembershipChangeWithoutWritesHasNoEvents(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		// With one replica, the feed tolerates no lost log, and every owner of a moved key is new.
		nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h","n_val":1}`)
		for _, key := range nodetest.NumberedKeys("k", 40) {
			nodes[0].Put(key, "v")
		}
		c := newFeedClient(nodes[0], "now")
		defer c.close()
		nodes = append(nodes, env.StartJoiner("n4", 4))
		env.AwaitSettled(nodes...)
		if keys := c.follow(15 * time.Second); len(keys) > 0 {
			t.Errorf("a join has produced events for %v", keys)
		}
		nodetest.Must(t, nodes[0].Reconfigurer.Load().Change(context.Background(), ring.Change{Leave: []string{nodes[1].Self().UUID}}))
		if keys := c.follow(time.Minute); len(keys) > 0 {
			t.Errorf("a leave has produced events for %v", keys)
		}
		env.AwaitSettled(nodes[0], nodes[2], nodes[3])
		want := map[string]string{}
		for _, key := range nodetest.NumberedKeys("new", 20) {
			nodes[0].Put(key, "v")
			want[key] = "v"
		}
		c.moveTo(nodes[3])
		c.wantValues(want)
	})
}

func TestFeedSurvivesOneLostLogAtATime(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		c := newFeedClient(nodes[0], "now")
		defer c.close()
		nodes[0].Put("a", "1")
		c.wantValues(map[string]string{"a": "1"})
		first := c.cursor
		for _, i := range []int{1, 2} {
			nodes[i].Stop()
			nodetest.Must(t, os.RemoveAll(nodes[i].Config.DataDir+"/objects"))
			env.Restart(nodes, i)
			if keys := c.follow(2 * time.Minute); len(keys) > 0 {
				t.Errorf("refilling a lost disk has produced events for %v", keys)
			}
		}
		nodes[0].Put("b", "2")
		c.wantValues(map[string]string{"a": "1", "b": "2"})
		_, err := watch(nodes[0], first)
		if _, isGone := errors.AsType[*feed.GoneError](err); !isGone {
			t.Errorf("a cursor from before two lost logs got %v", err)
		}
	})
}

func TestTrimmedFeedIsGoneUnlessItWasRead(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"20s"}`)
		c := newFeedClient(nodes[0], "now")
		defer c.close()
		c.follow(time.Second)
		unread := c.cursor
		nodes[0].Put("a", "1")
		c.wantValues(map[string]string{"a": "1"})
		c.close()
		env.Await("the log to be trimmed", func() bool {
			return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool { return feedMetric(m, "changes_log_bytes") > 0 })
		})
		_, err := watch(nodes[1], unread)
		if _, isGone := errors.AsType[*feed.GoneError](err); !isGone {
			t.Errorf("a cursor from before the trimmed change got %v", err)
		}
		c.moveTo(nodes[1])
		nodes[0].Put("b", "2")
		c.wantValues(map[string]string{"a": "1", "b": "2"})
	})
}
