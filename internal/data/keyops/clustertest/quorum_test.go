package clustertest

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
)

// An error suggests r=1 exactly if the same request succeeds with it.
func TestErrorsSuggestR1WhereItHelps(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartWithTwoOwnersDown(func([]*nodetest.Node) {})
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
			{"PUT", "d?pw=2", nodetest.AsText, "PW-value unsatisfied: 1/2", false},
		} {
			path := "/buckets/b/keys/" + c.path
			resp := nodes[3].Want(http.StatusServiceUnavailable, c.method, path, "", c.headers...)
			advice := "r=1"
			if c.method == "DELETE" {
				advice = "rw=1" // A delete also has to write, so lowering only its read quorum would not be enough everywhere.
			}
			again, err := nodes[3].Request(c.method, path+"&"+advice, "", c.headers...)
			nodetest.Must(t, err)
			helped := again.Status != http.StatusServiceUnavailable
			if !strings.HasPrefix(resp.Body, c.first+"\n") || strings.Contains(resp.Body, advice) != c.helps || helped != c.helps {
				t.Errorf("%s %s %q: %q, and with %s status %d", c.method, c.path, c.headers, resp.Body, advice, again.Status)
			}
		}
		nodetest.WantContains(t, nodes[3].Want(http.StatusOK, "POST", "/buckets/b/batch", `{"op":"get","key":"a"}`, nodetest.AsBatch...), "r=1")
	})
}

// With two owners down, Update needs R=1 for a new key. It accepts that only in buckets where an unseen value survives as a sibling.
func TestUpdateWithTwoOwnersDown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartWithTwoOwnersDown(func(nodes []*nodetest.Node) {
			for bucket, props := range map[string]string{
				"single": `{"allow_mult":false}`, "last": `{"last_write_wins":true}`, "resolved": `{"resolve":"lww"}`,
				"required": `{"require_context":true}`, "all": `{"r":"all"}`, "owners": `{"pw":2}`, "strict": `{"sloppy_quorum":false}`,
			} {
				nodes[0].SetProps(http.StatusNoContent, bucket, props)
			}
			nodetest.PauseRepair(nodes, true)
			env.StoreObject(ring.Key{Bucket: "b", Key: "unseen"}, nodetest.NewObject(1, 1, false), nodes[1], nodes[2])
		})
		c, err := client.New(client.Config{Endpoints: []string{nodes[3].Self().HTTP}, HTTPClient: env.HTTP})
		nodetest.Must(t, err)
		defer c.Close()
		update := func(bucket, key string, q client.Quorum) error {
			_, err := c.Update(t.Context(), client.Key{Bucket: bucket, Key: key}, func(v client.Value, _ bool) (client.Value, error) {
				return client.Value{ContentType: "text/plain", Body: append(v.Body, 'x')}, nil
			}, client.UpdateOptions{Quorum: q, Merge: func(siblings []client.Value) (client.Value, error) { return siblings[0], nil }})
			return err
		}
		one := client.Quorum{R: "1"}
		for _, bucket := range []string{"b", "b", "required", "required", "resolved"} {
			nodetest.Must(t, update(bucket, "k", client.Quorum{}))
		}
		nodes[4].Get("k", "xx")

		for _, bucket := range []string{"single", "last"} {
			if err := update(bucket, "new", one); !errors.Is(err, client.ErrBadRequest) {
				t.Errorf("in the bucket %s: %v", bucket, err)
			}
		}
		for bucket, q := range map[string]client.Quorum{
			"b": {R: "quorum"}, "resolved": {Consistency: client.ConsistencyQuorum}, "all": {}, "owners": {}, "strict": {}, "single": {},
		} {
			err := update(bucket, "new", q)
			if short, ok := errors.AsType[*client.QuorumError](err); !ok || short.Got != 1 {
				t.Errorf("in the bucket %s with the quorum %+v: %v", bucket, q, err)
			}
		}

		nodetest.Must(t, update("b", "unseen", client.Quorum{}))
		env.Restart(nodes, 1)
		env.Restart(nodes, 2)
		env.Await("the owners to return", func() bool { return nodetest.AllConnected(nodes) })
		obj, err := c.Get(t.Context(), client.Key{Bucket: "b", Key: "unseen"}, client.GetOptions{Quorum: client.Quorum{R: "all", PR: "all"}})
		if err != nil || len(obj.Values) != 2 {
			t.Errorf("want the unseen value and the new one as siblings, got %+v, %v", obj, err)
		}
	})
}

// With two of three nodes down, a write succeeds exactly if its W and any explicit DW are 1.
func TestWriteWithOneNodeLeft(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		n := nodes[0]
		n.SetProps(http.StatusNoContent, "one", `{"w":1,"rw":1}`)
		n.SetProps(http.StatusNoContent, "explicit", `{"w":1,"rw":1,"dw":"quorum"}`)
		env.AwaitSettled(nodes...)
		for _, bucket := range []string{"b", "one", "explicit"} {
			n.Want(http.StatusNoContent, "PUT", "/buckets/"+bucket+"/keys/old?w=all", "v", "Content-Type", "text/plain")
		}
		nodes[1].Stop()
		nodes[2].Stop()
		for _, c := range []struct {
			method, path string
			status       int
		}{
			{"PUT", "b/keys/k?w=1", 204},
			{"PUT", "b/keys/k?w=one", 204},
			{"PUT", "b/keys/k", 503},
			{"PUT", "b/keys/k?rw=1", 503},
			{"PUT", "b/keys/k?w=1&dw=quorum", 503},
			{"PUT", "b/keys/k?w=1&consistency=session", 204},
			{"PUT", "b/keys/k?w=1&consistency=quorum", 503},
			{"PUT", "one/keys/k", 204},
			{"PUT", "one/keys/k?w=2", 503},
			{"PUT", "explicit/keys/k?w=1", 503},
			{"PUT", "explicit/keys/k?dw=1", 204},
			{"DELETE", "b/keys/old?rw=1", 204},
			{"DELETE", "b/keys/k?r=1&w=1", 204},
			{"DELETE", "one/keys/old", 204},
			{"DELETE", "explicit/keys/old", 503},
		} {
			n.Want(c.status, c.method, "/buckets/"+c.path, "v", "Content-Type", "text/plain")
		}
		for _, c := range [][2]string{{"w=1", `{"op":"put","key":"line","value":"v"}`}, {"rw=1", `{"op":"delete","key":"line"}`}} {
			got := n.Want(http.StatusOK, "POST", "/buckets/b/batch?"+c[0], c[1], "Content-Type", "application/x-ndjson")
			if !strings.Contains(got.Body, `"status":204`) {
				t.Errorf("batch with %s: %v", c[0], got)
			}
		}
	})
}
