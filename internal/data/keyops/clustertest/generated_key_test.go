package clustertest

import (
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

var routesThatGenerateKeys = []string{
	"/v1/buckets/b/keys", "/buckets/old/keys", "/riak/oldest", "/types/default/buckets/typed/keys",
	"/v1/buckets/lww/keys", "/v1/buckets/guarded/keys", "/v1/buckets/single/keys",
	"/v1/types/counters/buckets/b/datatypes", "/types/counters/buckets/old/datatypes",
	"/v1/types/consistent/buckets/b/keys", "/types/consistent/buckets/old/keys",
}

func postForKey(m *nodetest.Node, route, body string, headers ...string) string {
	m.Env.T.Helper()
	return m.Want(201, "POST", route, body, headers...).Header.Get("Location")
}

func TestAttemptsOfAPostCreateOneKey(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 4, `{}`)
		nodes[0].SetProps(204, "lww", `{"allow_mult":false}`)
		nodes[0].SetProps(204, "guarded", `{"require_context":true}`)
		nodes[0].SetProps(204, "single", `{"n_val":1}`)
		numbered := staged.NumberedAttempt(1, 2)
		unnumbered := numbered[:4]

		for _, route := range routesThatGenerateKeys {
			key := postForKey(nodes[0], route, "5", staged.NumberedAttempt(1, 1)...)
			env.AwaitMetadata(nodes)
			retryEverywhere := func() {
				for _, m := range nodes {
					for _, headers := range [][]string{unnumbered, numbered} {
						if got := postForKey(m, route, "5", headers...); got != key {
							t.Errorf("the first attempt has created %s, and a retry %s", key, got)
						}
					}
				}
			}

			retryEverywhere()
			value := nodes[1].Want(200, "GET", key, "").Body
			if value != "5" && !strings.Contains(value, `"value":5}`) {
				t.Errorf("%s has %s, want 5", key, value)
			}

			object := strings.Replace(key, "/datatypes/", "/keys/", 1)
			nodes[1].Want(204, "DELETE", object, "")
			retryEverywhere()
			nodes[1].Want(404, "GET", key, "")
		}
	})
}

func TestDifferentPostsGetDifferentKeys(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		id := []string{"X-Cartwheel-Request-Id", strings.Repeat("1", 32)}
		asJSON := nodetest.WithHeaders(id, nodetest.AsJSON...)

		isTaken := map[string]bool{}
		for _, route := range routesThatGenerateKeys {
			wantNewKey := func(body string, headers ...string) {
				key := postForKey(m, route, body, headers...)
				if isTaken[key] {
					t.Errorf("the POST of %s with %q got %s, as an earlier POST did", body, headers, key)
				}
				isTaken[key] = true
			}

			wantNewKey("5", asJSON...)
			wantNewKey("6", asJSON...)
			wantNewKey("5", staged.NumberedAttempt(2, 1)...)
			wantNewKey("5", nodetest.AsJSON...)
			wantNewKey("5", nodetest.AsJSON...)
			if !strings.HasSuffix(route, "/datatypes") {
				wantNewKey("5", nodetest.WithHeaders(id, nodetest.AsText...)...)
				wantNewKey("5", nodetest.WithHeaders(asJSON, "Content-Encoding", "br")...)
			}
		}
	})
}

// A POST with a request id reads its body earlier than other writes do.
func TestRequestIDChangesNoErrorOfAPost(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		for _, route := range routesThatGenerateKeys {
			// This is the digest of an empty body, which a second read of the request would find.
			digest := []string{"Content-MD5", "1B2M2Y8AsgTpgAmY7PhCfg=="}
			want := m.Want(400, "POST", route, "5", nodetest.WithHeaders(digest, nodetest.AsJSON...)...)
			got := m.Want(400, "POST", route, "5", nodetest.WithHeaders(digest, staged.NumberedAttempt(1, 1)...)...)
			if got.Body != want.Body {
				t.Errorf("%s returns %v with an id, and %v without", route, got, want)
			}

			m.Want(400, "POST", route, "5", nodetest.WithHeaders(nodetest.AsJSON, "X-Cartwheel-Request-Id", "x")...)
		}
	})
}
