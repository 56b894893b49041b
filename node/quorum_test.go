package node

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/ring"
)

// startWithTwoOwnersDown starts five nodes with one partition, calls prepare, and stops two of the three owners.
// It returns the nodes in the order of the preference list.
func (env *testEnv) startWithTwoOwnersDown(prepare func(nodes []*testNode)) []*testNode {
	nodes := env.inPreferenceOrder(env.startCluster(5, func(c *Config) { c.Partitions = 1 }), "b", "k")
	prepare(nodes)
	nodes[1].stop()
	nodes[2].stop()
	env.await("the owners to be seen down", func() bool {
		return !slices.ContainsFunc([]*testNode{nodes[0], nodes[3], nodes[4]}, func(m *testNode) bool {
			return m.View().Alive[m.ringIndexOf(nodes[1])] || m.View().Alive[m.ringIndexOf(nodes[2])]
		})
	})
	return nodes
}

// An error suggests r=1 exactly if the same request succeeds with it.
func TestErrorsSuggestR1WhereItHelps(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startWithTwoOwnersDown(func([]*testNode) {})
		create := []string{"Content-Type", "text/plain", "If-None-Match", "*"}
		for _, c := range []struct {
			method, path string
			headers      []string
			first        string
			helps        bool
		}{
			{"GET", "a?", nil, "R-value unsatisfied: 1/2", true},
			{"GET", "a?pr=1", nil, "R-value unsatisfied: 1/2", true},
			{"GET", "a?pr=2", nil, "PR-value unsatisfied: 1/2", false},
			{"GET", "a?notfound_ok=false", nil, "R-value unsatisfied: 0/2", false},
			{"GET", "a?node_confirms=2", nil, "node_confirms-value unsatisfied: 1/2", false},
			{"DELETE", "a?", nil, "R-value unsatisfied: 1/2", true},
			{"DELETE", "a?", []string{"Idempotency-Key", "1"}, "R-value unsatisfied: 1/2", false},
			{"PUT", "b?", create, "R-value unsatisfied: 1/2", true},
			{"PUT", "c?", append(slices.Clip(create), "Idempotency-Key", "2"), "R-value unsatisfied: 1/2", false},
			{"PUT", "d?pw=2", asText, "PW-value unsatisfied: 1/2", false},
		} {
			path := "/buckets/b/keys/" + c.path
			resp := nodes[3].want(http.StatusServiceUnavailable, c.method, path, "", c.headers...)
			advice := "r=1"
			if c.method == "DELETE" {
				advice = "rw=1" // A delete also has to write, so lowering only its read quorum would not be enough everywhere.
			}
			again, err := nodes[3].request(c.method, path+"&"+advice, "", c.headers...)
			must(t, err)
			helped := again.status != http.StatusServiceUnavailable
			if !strings.HasPrefix(resp.body, c.first+"\n") || strings.Contains(resp.body, advice) != c.helps || helped != c.helps {
				t.Errorf("%s %s %q: %q, and with %s status %d", c.method, c.path, c.headers, resp.body, advice, again.status)
			}
		}
		wantContains(t, nodes[3].want(http.StatusOK, "POST", "/buckets/b/batch", `{"op":"get","key":"a"}`, asBatch...), "r=1")
	})
}

// If the one remaining owner cannot confirm that a key is missing, Update still writes the key, but
// only in buckets where an unseen value would survive as a sibling.
func TestUpdateWithTwoOwnersDown(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startWithTwoOwnersDown(func(nodes []*testNode) {
			for bucket, props := range map[string]string{
				"single": `{"allow_mult":false}`, "last": `{"last_write_wins":true}`, "resolved": `{"resolve":"lww"}`,
				"careful": `{"r":"all"}`, "required": `{"require_context":true}`,
			} {
				nodes[0].setProps(http.StatusNoContent, bucket, props)
			}
			pauseRepair(nodes, true)
			env.storeObject(ring.Key{Bucket: "b", Key: "unseen"}, newObject(1, 1, false), nodes[1], nodes[2])
		})
		c, err := client.New(client.Config{Endpoints: []string{nodes[3].Self().HTTP}, HTTPClient: env.http})
		must(t, err)
		defer c.Close()
		update := func(bucket, key string, q client.Quorum) error {
			_, err := c.Update(t.Context(), client.Key{Bucket: bucket, Key: key}, func(v client.Value, _ bool) (client.Value, error) {
				return client.Value{ContentType: "text/plain", Body: append(v.Body, 'x')}, nil
			}, client.UpdateOptions{Quorum: q})
			return err
		}
		for _, bucket := range []string{"b", "b", "required", "required"} {
			must(t, update(bucket, "k", client.Quorum{}))
		}
		nodes[4].get("k", "xx")
		for _, refused := range []struct {
			bucket string
			quorum client.Quorum
		}{
			{bucket: "single"}, {bucket: "last"}, {bucket: "resolved"}, {bucket: "careful"},
			{"b", client.Quorum{R: "quorum"}}, {"b", client.Quorum{Consistency: client.ConsistencySafe}},
		} {
			err := update(refused.bucket, "new", refused.quorum)
			if short, ok := errors.AsType[*client.QuorumError](err); !ok || short.Requirement != "R" || short.Got != 1 {
				t.Errorf("%+v: %v", refused, err)
			}
		}

		must(t, update("b", "unseen", client.Quorum{}))
		env.restart(nodes, 1)
		env.restart(nodes, 2)
		env.await("the owners to return", func() bool { return allConnected(nodes) })
		obj, err := c.Get(t.Context(), client.Key{Bucket: "b", Key: "unseen"}, client.GetOptions{Quorum: client.Quorum{R: "all", PR: "all"}})
		if err != nil || len(obj.Values) != 2 {
			t.Errorf("want the unseen value and the new one as siblings, got %+v, %v", obj, err)
		}
	})
}

// With two of three nodes down, a write succeeds exactly if its W and any explicit DW are 1.
func TestWriteWithOneNodeLeft(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		n := nodes[0]
		n.setProps(http.StatusNoContent, "one", `{"w":1,"rw":1}`)
		n.setProps(http.StatusNoContent, "explicit", `{"w":1,"rw":1,"dw":"quorum"}`)
		env.awaitSettled(nodes...)
		for _, bucket := range []string{"b", "one", "explicit"} {
			n.want(http.StatusNoContent, "PUT", "/buckets/"+bucket+"/keys/old?w=all", "v", "Content-Type", "text/plain")
		}
		nodes[1].stop()
		nodes[2].stop()
		for _, c := range []struct {
			method, path string
			status       int
		}{
			{"PUT", "b/keys/k?w=1", 204},
			{"PUT", "b/keys/k?w=one", 204},
			{"PUT", "b/keys/k", 503},
			{"PUT", "b/keys/k?rw=1", 503},
			{"PUT", "b/keys/k?w=1&dw=quorum", 503},
			{"PUT", "b/keys/k?w=1&consistency=default", 204},
			{"PUT", "b/keys/k?w=1&consistency=safe", 503},
			{"PUT", "one/keys/k", 204},
			{"PUT", "one/keys/k?w=2", 503},
			{"PUT", "explicit/keys/k?w=1", 503},
			{"PUT", "explicit/keys/k?dw=1", 204},
			{"DELETE", "b/keys/old?rw=1", 204},
			{"DELETE", "b/keys/k?r=1&w=1", 204},
			{"DELETE", "one/keys/old", 204},
			{"DELETE", "explicit/keys/old", 503},
		} {
			n.want(c.status, c.method, "/buckets/"+c.path, "v", "Content-Type", "text/plain")
		}
		for _, c := range [][2]string{{"w=1", `{"op":"put","key":"line","value":"v"}`}, {"rw=1", `{"op":"delete","key":"line"}`}} {
			got := n.want(http.StatusOK, "POST", "/buckets/b/batch?"+c[0], c[1], "Content-Type", "application/x-ndjson")
			if !strings.Contains(got.body, `"status":204`) {
				t.Errorf("batch with %s: %v", c[0], got)
			}
		}
	})
}
