package clustertest

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// typedBucketProp returns a property of a bucket in a bucket type, or nil if the type does not
// exist.
func typedBucketProp(m *nodetest.Node, typ, bucket, name string) any {
	m.Env.T.Helper()
	resp, err := m.Request("GET", "/types/"+typ+"/buckets/"+bucket+"/props", "")
	var got struct{ Props map[string]any }
	if err != nil || json.Unmarshal([]byte(resp.Body), &got) != nil {
		m.Env.T.Errorf("%s: properties of %s/%s: %v, %v", m.Config.Name, typ, bucket, resp, err)
	}
	return got.Props[name]
}

// A bucket type exists on all live nodes once its PUT has returned. A node that was down learns of
// it later, and changes on both sides of a network partition converge.
func TestTypesReachAllNodes(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.NoDefaultSiblings = true })
		nodes[1].Want(http.StatusNotFound, "GET", "/types/t/buckets/b/keys/k", "")
		nodes[0].SetType(http.StatusNoContent, "t", `{"pw":1}`)
		const key = "/types/t/buckets/b/keys/k"
		for i, m := range nodes {
			if typedBucketProp(m, "t", "b", "pw") != 1.0 || typedBucketProp(m, "t", "b", "allow_mult") != true || m.BucketProp("b", "allow_mult") != false {
				t.Errorf("%s: pw %v, allow_mult %v, that of type default %v", m.Config.Name, typedBucketProp(m, "t", "b", "pw"), typedBucketProp(m, "t", "b", "allow_mult"), m.BucketProp("b", "allow_mult"))
			}
			m.Want(http.StatusNoContent, "PUT", key, string(rune('x'+i)), "Content-Type", "text/plain")
		}
		nodes[1].Want(http.StatusMultipleChoices, "GET", key, "") // Blind writes create siblings in this type.
		nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")

		nodes[2].Stop()
		nodes[1].SetType(http.StatusNoContent, "t", `{"pw":2}`)
		nodes[0].SetType(http.StatusNoContent, "late", `{}`)
		nodes[2] = env.Start(nodes[2].Config)
		env.Await("the restarted node to fetch the changes that it missed", func() bool {
			return nodes[2].Ready() == nil && typedBucketProp(nodes[2], "t", "b", "pw") == 2.0 && typedBucketProp(nodes[2], "late", "b", "pw") == 0.0
		})
		env.Await("the nodes to see each other", func() bool { return nodetest.AllConnected(nodes) })

		env.Net.Partition([]string{"10.0.0.1", "10.0.0.2"}, []string{"10.0.0.3"})
		nodes[0].SetType(http.StatusNoContent, "t", `{"pw":0,"r":1,"both":"a"}`)
		nodes[0].SetType(http.StatusNoContent, "apart", `{"w":1}`)
		storeTypeLocally(nodes[2], "t", `{"rw":1,"both":"b"}`) // The node had checked its majority just before the partition.
		storeTypeLocally(nodes[2], "apart", `{"r":1}`)
		env.Net.HealAll()
		env.Await("both sides to agree", func() bool {
			for _, m := range nodes {
				if both := typedBucketProp(m, "t", "b", "both"); both != typedBucketProp(nodes[0], "t", "b", "both") || both != "a" && both != "b" {
					return false
				}
				if typedBucketProp(m, "t", "b", "pw") != 0.0 || typedBucketProp(m, "t", "b", "r") != 1.0 || typedBucketProp(m, "t", "b", "rw") != 1.0 ||
					typedBucketProp(m, "apart", "b", "w") != 1.0 || typedBucketProp(m, "apart", "b", "r") != 1.0 {
					return false
				}
			}
			return true
		})
		for _, m := range nodes {
			if resp := m.Want(http.StatusOK, "GET", "/types", ""); resp.Body != `{"types":["apart","default","late","t"]}`+"\n" {
				t.Errorf("%s lists %s", m.Config.Name, resp.Body)
			}
		}
	})
}

// One object in any bucket of the type, on any node, blocks a change of n_val. Objects of other
// types do not, even if the names of the types share a prefix.
func TestNValOfATypeChangesOnlyWhileItIsEmpty(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetType(http.StatusNoContent, "t", `{"n_val":1}`)
		nodes[0].SetType(http.StatusNoContent, "tt", `{}`)
		const key = "/types/t/buckets/b/keys/k"
		nodes[1].Want(http.StatusNoContent, "PUT", "/types/tt/buckets/b/keys/k", "v", "Content-Type", "text/plain")
		nodes[1].Put("k", "v")
		nodes[1].SetType(http.StatusNoContent, "t", `{"n_val":2}`)
		nodes[1].SetType(http.StatusNoContent, "t", `{"n_val":1}`)
		nodes[2].Want(http.StatusNoContent, "PUT", key, "v", "Content-Type", "text/plain")
		for _, m := range nodes {
			m.SetType(http.StatusConflict, "t", `{"n_val":2}`)
			m.SetType(http.StatusNoContent, "t", `{"n_val":1,"r":1}`)
			// The key has as many replicas as the type specifies.
			if resp := m.Want(http.StatusOK, "GET", "/cluster/explain?type=t&bucket=b&key=k", ""); !strings.Contains(resp.Body, `"n_val":1,"n":1,`) {
				t.Errorf("%s explains %s", m.Config.Name, resp.Body)
			}
		}
		nodes[2].Stop()
		resp := nodes[0].SetType(http.StatusServiceUnavailable, "new", `{"n_val":2}`)
		if !strings.Contains(resp.Body, "n3") {
			t.Errorf("the error does not name the member that is down: %v", resp)
		}
		nodes[0].SetType(http.StatusNoContent, "new", `{"r":1}`)
	})
}
