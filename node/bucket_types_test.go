package node

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
)

func (m *testNode) setType(status int, typ, props string) response {
	m.env.t.Helper()
	return m.want(status, "PUT", "/types/"+typ+"/props", `{"props":`+props+`}`, "Content-Type", "application/json")
}

// typedBucketProp returns a property of a bucket in a bucket type, or nil if the type does not
// exist.
func (m *testNode) typedBucketProp(typ, bucket, name string) any {
	m.env.t.Helper()
	resp, err := m.request("GET", "/types/"+typ+"/buckets/"+bucket+"/props", "")
	var got struct{ Props map[string]any }
	if err != nil || json.Unmarshal([]byte(resp.body), &got) != nil {
		m.env.t.Errorf("%s: properties of %s/%s: %v, %v", m.cfg.Name, typ, bucket, resp, err)
	}
	return got.Props[name]
}

// A bucket type exists on all live nodes once its PUT has returned. A node that was down learns of
// it later, and changes on both sides of a network partition converge.
func TestTypesReachAllNodes(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, func(c *Config) { c.NoDefaultSiblings = true })
		nodes[1].want(http.StatusNotFound, "GET", "/types/t/buckets/b/keys/k", "")
		nodes[0].setType(http.StatusNoContent, "t", `{"pw":1}`)
		const key = "/types/t/buckets/b/keys/k"
		for i, m := range nodes {
			if m.typedBucketProp("t", "b", "pw") != 1.0 || m.typedBucketProp("t", "b", "allow_mult") != true || m.bucketProp("b", "allow_mult") != false {
				t.Errorf("%s: pw %v, allow_mult %v, that of type default %v", m.cfg.Name, m.typedBucketProp("t", "b", "pw"), m.typedBucketProp("t", "b", "allow_mult"), m.bucketProp("b", "allow_mult"))
			}
			m.want(http.StatusNoContent, "PUT", key, string(rune('x'+i)), "Content-Type", "text/plain")
		}
		nodes[1].want(http.StatusMultipleChoices, "GET", key, "") // Blind writes create siblings in this type.
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")

		nodes[2].stop()
		nodes[1].setType(http.StatusNoContent, "t", `{"pw":2}`)
		nodes[0].setType(http.StatusNoContent, "late", `{}`)
		nodes[2] = env.start(nodes[2].cfg)
		env.await("the restarted node to fetch the changes that it missed", func() bool {
			return nodes[2].Ready() == nil && nodes[2].typedBucketProp("t", "b", "pw") == 2.0 && nodes[2].typedBucketProp("late", "b", "pw") == 0.0
		})
		env.await("the nodes to see each other", func() bool { return allConnected(nodes) })

		env.net.Partition([]string{"10.0.0.1", "10.0.0.2"}, []string{"10.0.0.3"})
		nodes[0].setType(http.StatusNoContent, "t", `{"pw":0,"r":1,"both":"a"}`)
		nodes[0].setType(http.StatusNoContent, "apart", `{"w":1}`)
		nodes[2].setType(http.StatusNoContent, "t", `{"rw":1,"both":"b"}`)
		nodes[2].setType(http.StatusNoContent, "apart", `{"r":1}`)
		env.net.HealAll()
		env.await("both sides to agree", func() bool {
			for _, m := range nodes {
				if both := m.typedBucketProp("t", "b", "both"); both != nodes[0].typedBucketProp("t", "b", "both") || both != "a" && both != "b" {
					return false
				}
				if m.typedBucketProp("t", "b", "pw") != 0.0 || m.typedBucketProp("t", "b", "r") != 1.0 || m.typedBucketProp("t", "b", "rw") != 1.0 ||
					m.typedBucketProp("apart", "b", "w") != 1.0 || m.typedBucketProp("apart", "b", "r") != 1.0 {
					return false
				}
			}
			return true
		})
		for _, m := range nodes {
			if resp := m.want(http.StatusOK, "GET", "/types", ""); resp.body != `{"types":["apart","default","late","t"]}`+"\n" {
				t.Errorf("%s lists %s", m.cfg.Name, resp.body)
			}
		}
	})
}

// One object in any bucket of the type, on any node, blocks a change of n_val. Objects of other
// types do not, even if the names of the types share a prefix.
func TestNValOfATypeChangesOnlyWhileItIsEmpty(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setType(http.StatusNoContent, "t", `{"n_val":1}`)
		nodes[0].setType(http.StatusNoContent, "tt", `{}`)
		const key = "/types/t/buckets/b/keys/k"
		nodes[1].want(http.StatusNoContent, "PUT", "/types/tt/buckets/b/keys/k", "v", "Content-Type", "text/plain")
		nodes[1].put("k", "v")
		nodes[1].setType(http.StatusNoContent, "t", `{"n_val":2}`)
		nodes[1].setType(http.StatusNoContent, "t", `{"n_val":1}`)
		nodes[2].want(http.StatusNoContent, "PUT", key, "v", "Content-Type", "text/plain")
		for _, m := range nodes {
			m.setType(http.StatusConflict, "t", `{"n_val":2}`)
			m.setType(http.StatusNoContent, "t", `{"n_val":1,"r":1}`)
			// The key has as many replicas as the type specifies.
			if resp := m.want(http.StatusOK, "GET", "/cluster/explain?type=t&bucket=b&key=k", ""); !strings.Contains(resp.body, `"n_val":1,"n":1,`) {
				t.Errorf("%s explains %s", m.cfg.Name, resp.body)
			}
		}
		nodes[2].stop()
		resp := nodes[0].setType(http.StatusServiceUnavailable, "new", `{"n_val":2}`)
		if !strings.Contains(resp.body, "n3") {
			t.Errorf("the error does not name the member that is down: %v", resp)
		}
		nodes[0].setType(http.StatusNoContent, "new", `{"r":1}`)
	})
}
