package clustertest

import (
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// expiryOf returns the expiry time that a read of all owners reports, or "".
func expiryOf(c *staged.Cluster, path string) string {
	c.T.Helper()
	return c.Other.Want(200, "GET", "/v1"+path+"?r=all&pr=all", "").Header.Get("X-Cartwheel-Expires")
}

func wantExpiry(c *staged.Cluster, path, want string) {
	c.T.Helper()
	for _, path := range []string{path, staged.ObjectPath(path)} {
		if got := expiryOf(c, path); got != want {
			c.T.Fatalf("%s expires at %q, want %q", path, got, want)
		}
	}
}

func TestOperationKeepsTheExpiryUnlessItClearsIt(t *testing.T) {
	for bucketType, path := range map[string]string{"counters": staged.CounterKey, "default": legacyKey} {
		staged.Run(t, bucketType, func(t *testing.T, c *staged.Cluster) {
			increment := staged.NewCall("POST", path, "1")
			db := clientOf(c, c.Forwarder)
			defer db.Close()

			for _, clearExpiry := range []func(){
				func() { increment.WithQuery("ttl=never").WantSuccess(c.Owners[0]) },
				func() { increment.WithQuery("ttl=never").WantSuccess(c.Forwarder) },
				func() { runLine(c.Other, bucketType, `{"op":"update","key":"k","update":1,"expires":"never"}`) },
				func() {
					_, err := db.Increment(t.Context(), client.Key{Type: bucketType, Bucket: "b", Key: "k"}, 1, client.ApplyOptions{TTL: client.Never})
					nodetest.Must(t, err)
				},
			} {
				increment.WithQuery("ttl=1h").WantSuccess(c.Other)
				expiry := expiryOf(c, path)
				if expiry == "" {
					t.Fatal("the value does not expire")
				}

				increment.WantSuccess(c.Forwarder)
				nodetest.WantContains(t, runLine(c.Other, bucketType, `{"op":"update","key":"k","update":1}`), `"status":204`)
				wantExpiry(c, path, expiry)

				clearExpiry()
				wantExpiry(c, path, "")
			}
		})
	}
}

// The first owner and the fallback nodes each add an element without having seen the set.
func TestReplicaThatHasMissedTheExpiryDoesNotClearIt(t *testing.T) {
	longtest.Heavy(t)
	for name, sides := range map[string][2][]int{"an owner": {{0, 4}, {1, 2, 3}}, "a hint": {{3, 4}, {0, 1, 2}}} {
		staged.Run(t, name, func(t *testing.T, c *staged.Cluster) {
			var groups [2][]*nodetest.Node
			for i, side := range sides {
				for _, n := range side {
					groups[i] = append(groups[i], c.Nodes[n])
				}
			}
			c.CutApart(groups[0], groups[1])

			expiry := time.Now().Add(5 * time.Minute).UTC().Truncate(time.Second)
			c.Owners[1].Want(204, "POST", "/v1"+staged.SetKey, `{"add":"a"}`, "X-Cartwheel-Expires", expiry.Format(time.RFC3339))
			staged.NewCall("POST", staged.SetKey, `{"add":"b"}`).WantSuccess(c.Forwarder)

			c.WantAfterRepair(staged.SetKey, `["a","b"]`)
			wantExpiry(c, staged.SetKey, expiry.Format(time.RFC3339))

			time.Sleep(time.Until(expiry))
			c.Other.Want(404, "GET", "/v1"+staged.SetKey, "")
			nodetest.WantContains(t, c.Other.Want(200, "GET", "/v1/types/sets/buckets/b/keys", ""), `["k-first"]`)
		})
	}
}

// The fallback nodes add an element without having seen the set, and deliver their hints after the set has expired.
func TestLateHintDoesNotBringAnExpiredValueBack(t *testing.T) {
	staged.Run(t, "a set", func(_ *testing.T, c *staged.Cluster) {
		c.CutApart(c.Nodes[:3], c.Nodes[3:])
		staged.NewCall("POST", staged.SetKey+"?ttl=30s", `{"add":"expired"}`).WantSuccess(c.Owners[0])
		staged.NewCall("POST", staged.SetKey, `{"add":"hinted"}`).WantSuccess(c.Nodes[4])

		time.Sleep(30 * time.Second)
		c.Owners[0].Want(404, "GET", "/v1"+staged.SetKey, "")
		c.WantAfterRepair(staged.SetKey, `["hinted"]`)
		wantExpiry(c, staged.SetKey, "")

		staged.NewCall("POST", staged.SetKey+"?ttl=1h", `{"add":"later"}`).WantSuccess(c.Other)
		c.WantValues(c.Other, staged.SetKey+"?r=all&pr=all", `["hinted","later"]`)
	})
}

// The first owner still has the old value when it applies an operation that follows the acknowledged change.
func TestOwnerThatHasMissedAChangeDoesNotKeepTheOldExpiry(t *testing.T) {
	for name, tc := range map[string]struct {
		change staged.Call
		want   string
	}{
		"a delete":      {staged.NewCall("DELETE", staged.ObjectPath(staged.CounterKey), ""), "10"},
		"a shorter ttl": {staged.NewCall("POST", staged.CounterKey+"?ttl=30m", "0"), "11"},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := staged.StartInOrder(env, 3, `{}`)
				c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes, Other: nodes[2]}
				staged.NewCall("POST", staged.CounterKey+"?ttl=1h&w=3", "1").WantSuccess(nodes[0])
				time.Sleep(time.Minute)

				nodetest.PauseRepair(nodes, true)
				c.CutApart(nodes[:1], nodes[1:])
				tc.change.WantSuccess(nodes[1])
				read, err := nodes[1].Request("GET", "/v1"+staged.CounterKey, "")
				nodetest.Must(t, err)

				time.Sleep(20 * time.Second) // Broken connections discard the data that the cut has held back.
				c.Net.HealAll()
				c.AwaitUp(nodes...)
				time.Sleep(time.Minute) // A node that has just been cut off reads before every write.
				staged.NewCall("POST", staged.CounterKey, "10").WantSuccess(nodes[0])

				c.WantValues(c.Other, staged.CounterKey+"?r=all&pr=all", tc.want)
				wantExpiry(c, staged.CounterKey, read.Header.Get("X-Cartwheel-Expires"))
			})
		})
	}
}
