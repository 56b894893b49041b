package node

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/feed"
	"cartwheel/ring"
)

// feedClient follows bucket b, and keeps the last value of each key.
type feedClient struct {
	t       *testing.T
	watcher *feed.Watcher
	cursor  string
	values  map[string]string
}

func (m *testNode) watch(since string) (*feed.Watcher, error) {
	return m.Feed().Watch(context.Background(), feed.Options{Bucket: "b", Since: since})
}

func newFeedClient(m *testNode, since string) *feedClient {
	c := &feedClient{t: m.env.t, cursor: since, values: map[string]string{}}
	c.moveTo(m)
	return c
}

// moveTo continues the feed at another node.
func (c *feedClient) moveTo(m *testNode) {
	c.t.Helper()
	c.close()
	var err error
	c.watcher, err = m.watch(c.cursor)
	must(c.t, err)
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
		must(c.t, err)
		for _, e := range u.Events {
			keys = append(keys, e.Key)
			if delete(c.values, e.Key); e.Object.Lives(time.Now(), false) {
				c.values[e.Key] = string(e.Object.Shown()[0].Value)
			}
		}
		if u.Cursor != "" {
			c.cursor = u.Cursor
		}
	}
}

func (c *feedClient) wantValues(want map[string]string) {
	c.t.Helper()
	if c.follow(15 * time.Second); !maps.Equal(c.values, want) {
		c.t.Errorf("the feed has shown %v, want %v", c.values, want)
	}
}

func (m *testNode) feedMetric(name string) float64 {
	for _, sample := range m.Feed().Workers()[0].Metrics() {
		if sample.Name == name {
			return sample.Value
		}
	}
	m.env.t.Fatalf("there is no metric %s", name)
	return 0
}

func TestFeedContinuesAtAnyNode(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].put("old", "1")
		if _, err := nodes[0].watch("now"); !errors.Is(err, feed.ErrOff) {
			t.Fatalf("watching a bucket without a feed: %v", err)
		}
		nodes[0].setProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		now, all := newFeedClient(nodes[0], "now"), newFeedClient(nodes[0], "all")
		defer now.close()
		defer all.close()
		nodes[1].put("a", "2")
		now.wantValues(map[string]string{"a": "2"})
		all.wantValues(map[string]string{"a": "2", "old": "1"})
		if n := nodes[0].feedMetric("changes_streams"); n != 1 {
			t.Errorf("two watchers that have caught up use %v streams", n)
		}

		nodes[0].stop()
		nodes[1].delete("a")
		nodes[2].put("c", "3")
		now.moveTo(nodes[2])
		now.wantValues(map[string]string{"c": "3"})
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		all.moveTo(nodes[0])
		all.wantValues(map[string]string{"c": "3", "old": "1"})
	})
}

func TestMembershipChangeWithoutWritesHasNoEvents(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		// With one replica, the feed tolerates no lost log, and every owner of a moved key is new.
		nodes[0].setProps(http.StatusNoContent, "b", `{"changes":"1h","n_val":1}`)
		for _, key := range numberedKeys("k", 40) {
			nodes[0].put(key, "v")
		}
		c := newFeedClient(nodes[0], "now")
		defer c.close()
		nodes = append(nodes, env.startJoiner("n4", 4))
		env.awaitSettled(nodes...)
		if keys := c.follow(15 * time.Second); len(keys) > 0 {
			t.Errorf("a join has produced events for %v", keys)
		}
		must(t, nodes[0].reconfigurer.Load().Change(context.Background(), ring.Change{Leave: []string{nodes[1].self.UUID}}))
		if keys := c.follow(time.Minute); len(keys) > 0 {
			t.Errorf("a leave has produced events for %v", keys)
		}
		env.awaitSettled(nodes[0], nodes[2], nodes[3])
		want := map[string]string{}
		for _, key := range numberedKeys("new", 20) {
			nodes[0].put(key, "v")
			want[key] = "v"
		}
		c.moveTo(nodes[3])
		c.wantValues(want)
	})
}

func TestFeedSurvivesOneLostLogAtATime(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		c := newFeedClient(nodes[0], "now")
		defer c.close()
		nodes[0].put("a", "1")
		c.wantValues(map[string]string{"a": "1"})
		first := c.cursor
		for _, i := range []int{1, 2} {
			nodes[i].stop()
			must(t, os.RemoveAll(nodes[i].cfg.DataDir+"/objects"))
			env.restart(nodes, i)
			if keys := c.follow(2 * time.Minute); len(keys) > 0 {
				t.Errorf("refilling a lost disk has produced events for %v", keys)
			}
		}
		nodes[0].put("b", "2")
		c.wantValues(map[string]string{"a": "1", "b": "2"})
		_, err := nodes[0].watch(first)
		if _, isGone := errors.AsType[*feed.GoneError](err); !isGone {
			t.Errorf("a cursor from before two lost logs got %v", err)
		}
	})
}

func TestTrimmedFeedIsGoneUnlessItWasRead(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"changes":"20s"}`)
		c := newFeedClient(nodes[0], "now")
		defer c.close()
		c.follow(time.Second)
		unread := c.cursor
		nodes[0].put("a", "1")
		c.wantValues(map[string]string{"a": "1"})
		c.close()
		env.await("the log to be trimmed", func() bool {
			return !slices.ContainsFunc(nodes, func(m *testNode) bool { return m.feedMetric("changes_log_bytes") > 0 })
		})
		_, err := nodes[1].watch(unread)
		if _, isGone := errors.AsType[*feed.GoneError](err); !isGone {
			t.Errorf("a cursor from before the trimmed change got %v", err)
		}
		c.moveTo(nodes[1])
		nodes[0].put("b", "2")
		c.wantValues(map[string]string{"a": "1", "b": "2"})
	})
}
