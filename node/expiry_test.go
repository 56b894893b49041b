package node

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// putExpiring writes a JSON value without a context. expires is the value of X-Cartwheel-Expires,
// and may be empty.
func (m *testNode) putExpiring(status int, key, value, expires string, headers ...string) response {
	return m.want(status, "PUT", "/buckets/b/keys/"+key, value,
		append(headers, "Content-Type", "application/json", "X-Cartwheel-Expires", expires)...)
}

// minuteOne is one minute after the start of simulated time.
const minuteOne = "2000-01-01T00:01:00Z"

func sleepUntilMinuteOne(offset time.Duration) {
	time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 1, 0, 0, time.UTC).Add(offset)))
}

// One node is down during the writes, so it receives them as hints. Some of the writes are
// forwarded.
//
//test:heavy
func TestValuesExpireOnAllNodesAtOnce(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(4)
		nodes[3].stop()
		const keys = 12
		for i := range keys {
			wantContains(t, nodes[i%3].putExpiring(204, fmt.Sprint(i), "1", minuteOne), "expires="+minuteOne)
		}
		nodes[3] = env.start(nodes[3].cfg)
		env.awaitSettled(nodes...)
		everywhere := func(status, count int, read, buckets string) {
			t.Helper()
			for _, m := range nodes {
				for i := range keys {
					wantContains(t, m.want(status, "GET", fmt.Sprintf("/buckets/b/keys/%d?r=1", i), ""), read)
				}
				m.want(status, "HEAD", "/buckets/b/keys/0", "")
				wantContains(t, m.want(200, "GET", "/buckets/b/keys?keys=count", ""), fmt.Sprintf(`{"count":%d}`, count))
				wantContains(t, m.want(200, "GET", "/buckets?buckets=true", ""), buckets)
				wantContains(t, m.want(200, "POST", "/buckets/b/batch", `{"op":"get","key":"0"}`, "Content-Type", "application/x-ndjson"), read)
			}
		}
		sleepUntilMinuteOne(-time.Second)
		everywhere(200, keys, minuteOne, `["b"]`)
		nodes[0].putExpiring(412, "0", "2", "", "If-None-Match", "*")
		sleepUntilMinuteOne(0)
		everywhere(404, 0, "expired=1", `"buckets":[]`)

		nodes[0].want(404, "DELETE", "/buckets/b/keys/0", "")
		nodes[0].putExpiring(412, "0", "2", "", "If-Match", "*")
		nodes[0].putExpiring(204, "0", "2", "", "If-None-Match", "*")
		nodes[1].get("0", "2")
	})
}

// The expiry of one sibling must invalidate a cached response with all siblings, or with the value
// that was resolved from them.
func TestSiblingExpiryInvalidatesCachedResponses(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
		m.putExpiring(204, "k", "[1]", "")
		m.putExpiring(204, "k", "[2]", "+1h")
		m.putExpiring(204, "k", "[3]", minuteOne)
		const all, union = "/buckets/b/keys/k", "/buckets/b/keys/k?resolve=union"
		before := map[string]response{all: m.want(300, "GET", all, "", "Accept", "multipart/mixed"), union: m.want(200, "GET", union, "")}
		wantContains(t, before[all], "X-Cartwheel-Expires: "+minuteOne)
		wantContains(t, m.want(200, "GET", all+"?resolve=lww", ""), minuteOne)
		if end := before[union].header.Get("X-Cartwheel-Expires"); end != "" {
			t.Errorf("the union expires at %s, although one of its values never expires", end)
		}
		sleepUntilMinuteOne(0)
		for path, resp := range before {
			m.want(resp.status, "GET", path, "", "If-None-Match", resp.header.Get("ETag"))
			now := m.want(resp.status, "GET", path, "", "If-Modified-Since", resp.header.Get("Last-Modified"))
			m.want(http.StatusNotModified, "GET", path, "", "If-Modified-Since", now.header.Get("Last-Modified"))
		}
		m.get("k?resolve=union", "[1,2]")
	})
}

func TestTTLOfABucket(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
		m.putExpiring(204, "earlier", "1", "")
		wantContains(t, m.setProps(400, "b", `{"ttl":"soon"}`), "not_seconds_or_duration")
		m.setProps(204, "b", `{"ttl":60}`)
		m.putExpiring(204, "plain", "1", "")
		m.putExpiring(204, "longer", "1", "+7d")
		m.putExpiring(204, "shorter", "1", "+10")
		wantContains(t, m.want(200, "POST", "/buckets/b/batch", `{"op":"put","key":"line","value":"1"}`, "Content-Type", "application/x-ndjson"), "expires=")
		m.setProps(204, "b", `{"ttl":0}`)
		m.putExpiring(204, "later", "1", "")
		for _, want := range []string{`["earlier","later","line","longer","plain"]`, `["earlier","later"]`} {
			time.Sleep(31 * time.Second)
			wantContains(t, m.want(200, "GET", "/buckets/b/keys?keys=true&sort=true", ""), want)
		}
	})
}

func TestExpiryOfAWrite(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1, func(c *Config) { c.Storage.MaxSiblings = 2 })[0]
		for _, text := range []string{"30m", "+0", "+-5m", "2030-01-31", "2030-01-31T12:00:00", "0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z"} {
			wantContains(t, m.putExpiring(400, "k", "1", text), "+30m")
		}
		m.putExpiring(204, "past", "1", "1999-12-31T00:00:00Z")
		m.want(404, "GET", "/buckets/b/keys/past", "")
		wantContains(t, m.putExpiring(204, "zone", "1", "2000-01-01 01:01:00+01:00"), "expires="+minuteOne)

		// A retry does not extend the expiry.
		m.putExpiring(204, "k", "1", "+5s", "Idempotency-Key", "once")
		end := m.want(200, "GET", "/buckets/b/keys/k", "").header.Get("X-Cartwheel-Expires")
		time.Sleep(3 * time.Second)
		wantContains(t, m.putExpiring(204, "k", "1", "+5s", "Idempotency-Key", "once"), "expires="+end)

		// An expired value does not count toward the sibling limit, and a live one is kept.
		m.putExpiring(204, "k", "7", "")
		m.putExpiring(409, "k", "3", "")
		time.Sleep(3 * time.Second)
		m.putExpiring(204, "k", "3", "")
		m.get("k?resolve=max", "7")
	})
}
