package clustertest

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// minuteOne is one minute after the start of simulated time.
const minuteOne = "2000-01-01T00:01:00Z"

func sleepUntilMinuteOne(offset time.Duration) {
	time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 1, 0, 0, time.UTC).Add(offset)))
}

// One node is down during the writes, so it receives them as hints. Some of the writes are
// forwarded.
func TestValuesExpireOnAllNodesAtOnce(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4)
		nodes[3].Stop()
		const keys = 12
		for i := range keys {
			nodetest.WantContains(t, nodes[i%3].PutExpiring(204, fmt.Sprint(i), "1", minuteOne), "expires="+minuteOne)
		}
		nodes[3] = env.Start(nodes[3].Config)
		env.AwaitSettled(nodes...)
		everywhere := func(status, count int, read, buckets string) {
			t.Helper()
			for _, m := range nodes {
				for i := range keys {
					nodetest.WantContains(t, m.Want(status, "GET", fmt.Sprintf("/buckets/b/keys/%d?r=1", i), ""), read)
				}
				m.Want(status, "HEAD", "/buckets/b/keys/0", "")
				nodetest.WantContains(t, m.Want(200, "GET", "/buckets/b/keys?keys=count", ""), fmt.Sprintf(`{"count":%d}`, count))
				nodetest.WantContains(t, m.Want(200, "GET", "/buckets?buckets=true", ""), buckets)
				nodetest.WantContains(t, m.Want(200, "POST", "/buckets/b/batch", `{"op":"get","key":"0"}`, "Content-Type", "application/x-ndjson"), read)
			}
		}
		sleepUntilMinuteOne(-time.Second)
		everywhere(200, keys, minuteOne, `["b"]`)
		nodes[0].PutExpiring(412, "0", "2", "", "If-None-Match", "*")
		sleepUntilMinuteOne(0)
		everywhere(404, 0, "expired=1", `"buckets":[]`)

		nodes[0].Want(404, "DELETE", "/buckets/b/keys/0", "")
		nodes[0].PutExpiring(412, "0", "2", "", "If-Match", "*")
		nodes[0].PutExpiring(204, "0", "2", "", "If-None-Match", "*")
		nodes[1].Get("0", "2")
	})
}

// The expiry of one sibling must invalidate a cached response with all siblings, or with the value
// that was resolved from them.
func TestSiblingExpiryInvalidatesCachedResponses(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.PutExpiring(204, "k", "[1]", "")
		m.PutExpiring(204, "k", "[2]", "+1h")
		m.PutExpiring(204, "k", "[3]", minuteOne)
		const all, union = "/buckets/b/keys/k", "/buckets/b/keys/k?resolve=union"
		before := map[string]nodetest.Response{all: m.Want(300, "GET", all, "", "Accept", "multipart/mixed"), union: m.Want(200, "GET", union, "")}
		nodetest.WantContains(t, before[all], "X-Cartwheel-Expires: "+minuteOne)
		nodetest.WantContains(t, m.Want(200, "GET", all+"?resolve=lww", ""), minuteOne)
		if end := before[union].Header.Get("X-Cartwheel-Expires"); end != "" {
			t.Errorf("the union expires at %s, although one of its values never expires", end)
		}
		sleepUntilMinuteOne(0)
		for path, resp := range before {
			m.Want(resp.Status, "GET", path, "", "If-None-Match", resp.Header.Get("ETag"))
			now := m.Want(resp.Status, "GET", path, "", "If-Modified-Since", resp.Header.Get("Last-Modified"))
			m.Want(http.StatusNotModified, "GET", path, "", "If-Modified-Since", now.Header.Get("Last-Modified"))
		}
		m.Get("k?resolve=union", "[1,2]")
	})
}

func TestTTLOfABucket(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.PutExpiring(204, "earlier", "1", "")
		nodetest.WantContains(t, m.SetProps(400, "b", `{"ttl":"soon"}`), "not_seconds_or_duration")
		m.SetProps(204, "b", `{"ttl":60}`)
		m.PutExpiring(204, "plain", "1", "")
		m.PutExpiring(204, "longer", "1", "+7d")
		m.PutExpiring(204, "shorter", "1", "+10")
		nodetest.WantContains(t, m.Want(200, "POST", "/buckets/b/batch", `{"op":"put","key":"line","value":"1"}`, "Content-Type", "application/x-ndjson"), "expires=")
		m.SetProps(204, "b", `{"ttl":0}`)
		m.PutExpiring(204, "later", "1", "")
		for _, want := range []string{`["earlier","later","line","longer","plain"]`, `["earlier","later"]`} {
			time.Sleep(31 * time.Second)
			nodetest.WantContains(t, m.Want(200, "GET", "/buckets/b/keys?keys=true&sort=true", ""), want)
		}
	})
}

func TestExpiryOfAWrite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, func(c *node.Config) { c.Storage.MaxSiblings = 2 })[0]
		for _, text := range []string{"30m", "+0", "+-5m", "2030-01-31", "2030-01-31T12:00:00", "0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z"} {
			nodetest.WantContains(t, m.PutExpiring(400, "k", "1", text), "+30m")
		}
		m.PutExpiring(400, "past", "1", "1999-12-31T00:00:00Z")
		m.PutExpiring(204, "past", "1", "1999-12-31T00:00:00Z", "X-Cartwheel-Attempt", "2")
		m.Want(404, "GET", "/buckets/b/keys/past", "")
		nodetest.WantContains(t, m.PutExpiring(204, "zone", "1", "2000-01-01 01:01:00+01:00"), "expires="+minuteOne)

		// A retry does not extend the expiry.
		m.PutExpiring(204, "k", "1", "+5s", "Idempotency-Key", "once")
		end := m.Want(200, "GET", "/buckets/b/keys/k", "").Header.Get("X-Cartwheel-Expires")
		time.Sleep(3 * time.Second)
		nodetest.WantContains(t, m.PutExpiring(204, "k", "1", "+5s", "Idempotency-Key", "once"), "expires="+end)

		// An expired value does not count toward the sibling limit, and a live one is kept.
		m.PutExpiring(204, "k", "7", "")
		m.PutExpiring(409, "k", "3", "")
		time.Sleep(3 * time.Second)
		m.PutExpiring(204, "k", "3", "")
		m.Get("k?resolve=max", "7")
	})
}
