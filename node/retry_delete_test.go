package node

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/client"
)

// deleteFunc sends a delete with a fixed request id. context comes from a read before the delete.
type deleteFunc func(m *testNode, path, context string)

// deleteVariants returns each way to send such a delete, by name.
func deleteVariants(t *testing.T) map[string]deleteFunc {
	const id = "0123456789abcdef0123456789abcdef"
	return map[string]deleteFunc{
		"alone": func(m *testNode, path, _ string) {
			m.want(http.StatusNoContent, "DELETE", path, "", "X-Cartwheel-Request-Id", id)
		},
		"with-context": func(m *testNode, path, context string) {
			m.want(http.StatusNoContent, "DELETE", path, "", "X-Cartwheel-Request-Id", id, "X-Riak-Vclock", context)
		},
		"line": func(m *testNode, path, _ string) {
			bucket, key, _ := strings.Cut(path, "/keys/")
			line := fmt.Sprintf(`{"op":"delete","key":%q,"request_id":%q}`+"\n", key, id)
			resp := m.want(http.StatusOK, "POST", bucket+"/batch", line, "Content-Type", "application/x-ndjson")
			if !strings.Contains(resp.body, `"status":204`) {
				t.Error(resp.body)
			}
		},
	}
}

// A client that got no response to a DELETE retries it at any node. If another client has seen the
// deletion and stored a new value, that value must survive, even if the node has restarted since.
func TestRepeatedDeleteDeletesNothingNewer(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		plain := []string{"Content-Type", "text/plain"}
		contexts := map[string]string{}
		each := func(do func(path string, del deleteFunc)) {
			for _, bucket := range []string{"many", "single"} {
				for form, del := range deleteVariants(t) {
					do("/buckets/"+bucket+"/keys/"+form, del)
				}
			}
		}
		each(func(path string, del deleteFunc) {
			nodes[0].want(http.StatusNoContent, "PUT", path, "old", plain...)
			contexts[path] = nodes[0].want(http.StatusOK, "GET", path, "").header.Get("X-Riak-Vclock")
			del(nodes[0], path, contexts[path])
			nodes[1].overwrite(path, "new")
		})
		restartNodes(nodes, nodes[2])
		each(func(path string, del deleteFunc) {
			for i, m := range nodes {
				del(m, path, contexts[path])
				if resp := nodes[1].want(http.StatusOK, "GET", path+"?r=all", ""); resp.body != "new" {
					t.Fatalf("%s, again at node %d: %q", path, i+1, resp.body)
				}
			}
		})
	})
}

// A delete that found nothing is recorded too. A retry, which a stalled node may have delayed, must
// not delete a value that the client has stored since.
func TestRetriedDeleteOfMissingKeyKeepsNewValue(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		for _, path := range []string{"/buckets/many/keys/k", "/buckets/single/keys/k"} {
			nodes[0].writeIdempotent(http.StatusNotFound, "DELETE", path, "", "d")
			nodes[1].want(http.StatusNoContent, "PUT", path, "new", "Content-Type", "text/plain")
			nodes[2].writeIdempotent(http.StatusNoContent, "DELETE", path, "", "d")
			if resp := nodes[0].want(http.StatusOK, "GET", path+"?r=all", ""); resp.body != "new" {
				t.Errorf("%s: %q", path, resp.body)
			}
		}
	})
}

// lossyTransport drops the first response to a request other than HEAD, and calls afterLoss.
type lossyTransport struct {
	http.RoundTripper
	afterLoss func() // nil once it has been called
}

func (l *lossyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	a, err := l.RoundTripper.RoundTrip(r)
	if err != nil || l.afterLoss == nil || r.Method == http.MethodHead {
		return a, err
	}
	_, _ = io.Copy(io.Discard, a.Body)
	_ = a.Body.Close()
	then := l.afterLoss
	l.afterLoss = nil
	then()
	return nil, io.ErrUnexpectedEOF
}

// One call of the Go client's Delete deletes only once, however often it retries. A value that was
// stored after the deletion survives. With a context, that holds even if all nodes have restarted.
func TestClientDeletesOnce(t *testing.T) {
	type deletion = func(ctx context.Context, c *client.Client, key client.Key) error
	with := func(opts client.DeleteOptions) deletion {
		return func(ctx context.Context, c *client.Client, key client.Key) error {
			_, err := c.Delete(ctx, key, opts)
			return err
		}
	}
	batch := func(ctx context.Context, c *client.Client, key client.Key) error {
		done, err := c.BatchDo(ctx, client.Bucket{Name: key.Bucket}, []client.BatchOp{{Kind: client.BatchDelete, Key: key.Key}}, client.BatchOptions{})
		if err != nil {
			return err
		}
		return done[0].Err
	}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		for _, test := range []struct {
			bucket, key string
			restart     bool
			del         deletion
		}{
			{"many", "plain", false, with(client.DeleteOptions{})},
			{"many", "plain-restarted", true, with(client.DeleteOptions{})},
			{"many", "named", false, with(client.DeleteOptions{RequestID: client.NewRequestID()})},
			{"many", "guarded-restarted", true, with(client.DeleteOptions{Conditions: client.Conditions{IfMatch: "*"}})},
			{"many", "batch", false, batch},
			{"single", "plain", false, with(client.DeleteOptions{})},
			{"single", "batch", false, batch},
		} {
			path := "/buckets/" + test.bucket + "/keys/" + test.key
			nodes[0].want(http.StatusNoContent, "PUT", path+"?w=all", "old", "Content-Type", "text/plain")
			lost := &lossyTransport{RoundTripper: env.http.Transport}
			lost.afterLoss = func() {
				nodes[2].want(http.StatusNotFound, "GET", path, "")
				nodes[2].overwrite(path, "new")
				if test.restart {
					restartNodes(nodes, nodes[0], nodes[1], nodes[2])
				}
			}
			var endpoints []string
			for _, m := range nodes {
				endpoints = append(endpoints, "http://"+m.Self().HTTP)
			}
			c, err := client.New(client.Config{Endpoints: endpoints, HTTPClient: &http.Client{Transport: lost}})
			if err != nil {
				t.Fatal(err)
			}
			if err := test.del(t.Context(), c, client.Key{Bucket: test.bucket, Key: test.key}); err != nil || lost.afterLoss != nil {
				t.Errorf("%s: %v, response lost: %t", path, err, lost.afterLoss == nil)
			}
			if resp := nodes[1].want(http.StatusOK, "GET", path+"?r=all", ""); resp.body != "new" {
				t.Errorf("%s: the new value is gone: %q", path, resp.body)
			}
			c.Close()
		}
	})
}

// The response to a batch is lost, so the Go client retries the batch. The last write of the key
// must still win.
func TestRepeatedBatchKeepsItsLastWrite(t *testing.T) {
	put := func(value string) client.BatchOp {
		return client.BatchOp{Kind: client.BatchPut, Key: "k", Value: client.Value{Body: []byte(value)}}
	}
	batches := map[string][]client.BatchOp{"many": {{Kind: client.BatchDelete, Key: "k"}}}
	for i := range 20 {
		batches["single"] = append(batches["single"], put(fmt.Sprint(i)))
	}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		for bucket, ops := range batches {
			lost := &lossyTransport{RoundTripper: env.http.Transport, afterLoss: func() {}}
			c, err := client.New(client.Config{Endpoints: []string{"http://" + nodes[0].Self().HTTP}, HTTPClient: &http.Client{Transport: lost}})
			must(t, err)
			done, err := c.BatchDo(t.Context(), client.Bucket{Name: bucket}, append(ops, put("last")), client.BatchOptions{})
			must(t, err)
			must(t, done[len(ops)].Err)
			if resp := nodes[1].want(http.StatusOK, "GET", "/buckets/"+bucket+"/keys/k", ""); resp.body != "last" {
				t.Errorf("%s: %q", bucket, resp.body)
			}
			c.Close()
		}
	})
}
