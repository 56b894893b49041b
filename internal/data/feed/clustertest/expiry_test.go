package clustertest

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
)

// maxExpiryDelay is how long the event of an expiry may take, in simulated time.
const maxExpiryDelay = 3 * time.Second

func inSeconds(seconds time.Duration) string {
	return time.Now().Add(seconds * time.Second).UTC().Format(time.RFC3339)
}

// wantExpiryAt fails the test unless exactly the keys have one event each, soon after the given time and not before.
func (c *feedClient) wantExpiryAt(expiry string, keys ...string) {
	c.t.Helper()
	at, err := time.Parse(time.RFC3339, expiry)
	nodetest.Must(c.t, err)

	c.follow(time.Until(at) - time.Millisecond)
	if len(c.values) != len(keys) {
		c.t.Fatalf("before the expiry, the feed has shown %v, want the keys %v", c.values, keys)
	}

	got := c.follow(maxExpiryDelay)
	if !slices.Equal(got, slices.Sorted(slices.Values(keys))) || len(c.values) > 0 {
		c.t.Errorf("got events for %v, which leave the values %v; want the expiry of %v", got, c.values, keys)
	}
}

func TestEveryKindOfValueHasAnEventWhenItExpires(t *testing.T) {
	const bucket = "/v1/types/t/buckets/b"

	for name, test := range map[string]struct {
		props, method, path, body string
	}{
		"a value":                     {`{"changes":"1h"}`, "PUT", "/keys/k?ttl=20", `1`},
		"a value in a bucket's ttl":   {`{"changes":"1h","ttl":20}`, "PUT", "/keys/k", `1`},
		"a counter":                   {`{"changes":"1h","datatype":"counter"}`, "POST", "/datatypes/k?ttl=20", `{"increment":1}`},
		"a set in a bucket's ttl":     {`{"changes":"1h","datatype":"set","ttl":20}`, "POST", "/datatypes/k", `{"add":"a"}`},
		"a lease":                     {`{"changes":"1h","consistent":true}`, "PUT", "/keys/k?ttl=20", `1`},
		"a lease with a bucket's ttl": {`{"changes":"1h","consistent":true,"ttl":20}`, "PUT", "/keys/k", `1`},
	} {
		t.Run(name, func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				env.AwaitInSync(nodes)
				nodes[0].SetType(http.StatusNoContent, "t", test.props)
				events := nodes[1].OpenFeed("GET", bucket+"/changes")

				resp, err := nodes[0].Request(test.method, bucket+test.path, test.body, nodetest.AsJSON...)
				nodetest.Must(t, err)
				if resp.Status >= http.StatusMultipleChoices {
					t.Fatal(resp)
				}
				events.Await(time.Second, `"key":"k"`, `"status":200`)
				events.Await(20*time.Second+maxExpiryDelay, `"key":"k"`, `"status":404`)
			})
		})
	}
}

func TestTheExpiryOfOneSiblingHasAnEvent(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1)[0]
		a.SetProps(http.StatusNoContent, "b", `{"changes":"1h","resolve":"max"}`)
		events := a.OpenFeed("GET", "/buckets/b/changes?values=true")

		a.PutExpiring(http.StatusNoContent, "k", "1", inSeconds(20))
		a.PutExpiring(http.StatusNoContent, "k", "2", inSeconds(10))
		events.Await(time.Second, `"value":"2"`)
		events.Await(10*time.Second+maxExpiryDelay, `"value":"1"`)
		events.Await(10*time.Second+maxExpiryDelay, `"status":404`)
	})
}

func TestExpiryHasOneEventAfterAnyHistory(t *testing.T) {
	const ttl = 200
	enable := func(m *nodetest.Node) { m.SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`) }

	// Each history runs after the keys were written, and returns the node that serves the feed.
	for name, history := range map[string]func(*nodetest.Env, []*nodetest.Node) *nodetest.Node{
		"nothing happens": func(_ *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node { return nodes[0] },
		"a node is down": func(_ *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
			nodes[0].StopAbruptly()
			return nodes[1]
		},
		"all nodes crash": func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
			for i := range nodes {
				nodes[i].StopAbruptly()
				env.Restart(nodes, i)
				env.AwaitSettled(nodes...)
			}
			return nodes[0]
		},
		"all nodes are replaced": func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
			joiners := []*nodetest.Node{env.StartJoiner("n4", 4), env.StartJoiner("n5", 5), env.StartJoiner("n6", 6)}
			env.AwaitSettled(slices.Concat(nodes, joiners)...)
			change := ring.Change{Leave: []string{nodes[0].Self().UUID, nodes[1].Self().UUID, nodes[2].Self().UUID}}
			nodetest.Must(env.T, joiners[0].Reconfigurer.Load().Change(context.Background(), change))
			env.AwaitSettled(joiners...)
			return joiners[0]
		},
		"the feed is turned off and on": func(_ *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
			nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":0}`)
			time.Sleep(5 * time.Second)
			enable(nodes[0])
			return nodes[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				env.AwaitInSync(nodes)
				expiry := inSeconds(ttl)
				nodes[0].PutExpiring(http.StatusNoContent, "before", "1", expiry)
				enable(nodes[0])
				nodes[0].PutExpiring(http.StatusNoContent, "after", "1", expiry)

				c := newFeedClient(history(env, nodes), "all")
				defer c.close()
				c.wantExpiryAt(expiry, "before", "after")
			})
		})
	}
}

func TestARenewalMovesTheEventOfTheExpiry(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h","allow_mult":false}`)
		c := newFeedClient(nodes[0], "now")
		defer c.close()

		nodes[0].PutExpiring(http.StatusNoContent, "k", "1", inSeconds(10))
		renewed := inSeconds(30)
		nodes[1].PutExpiring(http.StatusNoContent, "k", "2", renewed)
		c.follow(time.Second)
		if keys := c.follow(20 * time.Second); len(keys) > 0 {
			t.Errorf("the former expiry time has caused events for %v", keys)
		}
		c.wantExpiryAt(renewed, "k")
	})
}

func TestAValueThatExpiresDuringAnOutageHasOneEvent(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		c := newFeedClient(nodes[0], "now")
		defer c.close()
		nodes[0].PutExpiring(http.StatusNoContent, "k", "1", inSeconds(10))
		c.follow(time.Second)

		for _, want := range [][]string{{"k"}, nil} {
			nodes[0].Stop()
			time.Sleep(15 * time.Second)
			env.Restart(nodes, 0)
			env.AwaitSettled(nodes...)
			c.moveTo(nodes[0])
			if got := c.follow(maxExpiryDelay); !slices.Equal(got, want) {
				t.Errorf("after a restart, the feed has events for %v, want %v", got, want)
			}
		}
	})
}

// With one replica, no other owner can make up for an expiry that was logged too early.
func TestAWrongClockDoesNotMoveTheEventOfAnExpiry(t *testing.T) {
	for _, offset := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		t.Run(offset.String(), func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				clocks := nodetest.ClockOffsets{}
				nodes := env.StartCluster(3, clocks.Attach)
				env.AwaitInSync(nodes)
				nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h","n_val":1}`)
				expiry, keys := inSeconds(200), nodetest.NumberedKeys("k", 12)
				for _, key := range keys {
					nodes[0].PutExpiring(http.StatusNoContent, key, "1", expiry)
				}

				// The node starts with the wrong clock, and no member can correct it for a while.
				nodes[0].Stop()
				clocks.Set(offset, nodes[0])
				env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host(), nodes[2].Host()})
				env.Restart(nodes, 0)
				time.Sleep(20 * time.Second)
				env.Net.HealAll()
				env.AwaitSettled(nodes...)

				c := newFeedClient(nodes[0], "all")
				defer c.close()
				c.wantExpiryAt(expiry, keys...)
			})
		})
	}
}

// The store moves about a thousand expiries in one step.
func TestManyValuesExpireInOneSecond(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1)[0]
		a.SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		expiry, keys := inSeconds(60), nodetest.NumberedKeys("k", 2100)
		for _, key := range keys {
			a.PutExpiring(http.StatusNoContent, key, "1", expiry)
		}

		c := newFeedClient(a, "all")
		defer c.close()
		c.wantExpiryAt(expiry, keys...)
	})
}
