package clustertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

// deleteFunc sends a delete with a fixed request id. context comes from a read before the delete.
type deleteFunc func(m *nodetest.Node, path, context string)

// deleteVariants returns each way to send such a delete, by name.
func deleteVariants(t *testing.T) map[string]deleteFunc {
	const id = "0123456789abcdef0123456789abcdef"
	return map[string]deleteFunc{
		"alone": func(m *nodetest.Node, path, _ string) {
			m.Want(http.StatusNoContent, "DELETE", path, "", "X-Cartwheel-Request-Id", id)
		},
		"with-context": func(m *nodetest.Node, path, context string) {
			m.Want(http.StatusNoContent, "DELETE", path, "", "X-Cartwheel-Request-Id", id, "X-Riak-Vclock", context)
		},
		"line": func(m *nodetest.Node, path, _ string) {
			bucket, key, _ := strings.Cut(path, "/keys/")
			line := fmt.Sprintf(`{"op":"delete","key":%q,"request_id":%q}`+"\n", key, id)
			resp := m.Want(http.StatusOK, "POST", bucket+"/batch", line, "Content-Type", "application/x-ndjson")
			if !strings.Contains(resp.Body, `"status":204`) {
				t.Error(resp.Body)
			}
		},
	}
}

// A client that got no response to a DELETE retries it at any node. If another client has seen the
// deletion and stored a new value, that value must survive, even if the node has restarted since.
func TestRepeatedDeleteDeletesNothingNewer(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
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
			nodes[0].Want(http.StatusNoContent, "PUT", path, "old", plain...)
			contexts[path] = nodes[0].Want(http.StatusOK, "GET", path, "").Header.Get("X-Riak-Vclock")
			del(nodes[0], path, contexts[path])
			nodes[1].Overwrite(path, "new")
		})
		restartNodes(nodes, nodes[2])
		each(func(path string, del deleteFunc) {
			for i, m := range nodes {
				del(m, path, contexts[path])
				if resp := nodes[1].Want(http.StatusOK, "GET", path+"?r=all", ""); resp.Body != "new" {
					t.Fatalf("%s, again at node %d: %q", path, i+1, resp.Body)
				}
			}
		})
	})
}

// A delete that found nothing is recorded too. A retry, which a stalled node may have delayed, must
// not delete a value that the client has stored since.
func TestRetriedDeleteOfMissingKeyKeepsNewValue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		for _, path := range []string{"/buckets/many/keys/k", "/buckets/single/keys/k"} {
			nodes[0].WriteIdempotent(http.StatusNotFound, "DELETE", path, "", "d")
			nodes[1].Want(http.StatusNoContent, "PUT", path, "new", "Content-Type", "text/plain")
			nodes[2].WriteIdempotent(http.StatusNoContent, "DELETE", path, "", "d")
			if resp := nodes[0].Want(http.StatusOK, "GET", path+"?r=all", ""); resp.Body != "new" {
				t.Errorf("%s: %q", path, resp.Body)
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
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		for _, test := range []struct {
			bucket, key string
			restart     bool
			del         deletion
		}{
			{"many", "plain", false, with(client.DeleteOptions{})},
			{"many", "plain-restarted", true, with(client.DeleteOptions{})},
			{"many", "named", false, with(client.DeleteOptions{RequestID: client.NewRequestID()})},
			{"many", "batch", false, batch},
			{"single", "plain", false, with(client.DeleteOptions{})},
			{"single", "batch", false, batch},
		} {
			path := "/buckets/" + test.bucket + "/keys/" + test.key
			nodes[0].Want(http.StatusNoContent, "PUT", path+"?w=all", "old", "Content-Type", "text/plain")
			lost := &lossyTransport{RoundTripper: env.HTTP.Transport}
			lost.afterLoss = func() {
				nodes[2].Want(http.StatusNotFound, "GET", path, "")
				nodes[2].Overwrite(path, "new")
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
			if resp := nodes[1].Want(http.StatusOK, "GET", path+"?r=all", ""); resp.Body != "new" {
				t.Errorf("%s: the new value is gone: %q", path, resp.Body)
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
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		for bucket, ops := range batches {
			lost := &lossyTransport{RoundTripper: env.HTTP.Transport, afterLoss: func() {}}
			c, err := client.New(client.Config{Endpoints: []string{"http://" + nodes[0].Self().HTTP}, HTTPClient: &http.Client{Transport: lost}})
			nodetest.Must(t, err)
			done, err := c.BatchDo(t.Context(), client.Bucket{Name: bucket}, append(ops, put("last")), client.BatchOptions{})
			nodetest.Must(t, err)
			nodetest.Must(t, done[len(ops)].Err)
			if resp := nodes[1].Want(http.StatusOK, "GET", "/buckets/"+bucket+"/keys/k", ""); resp.Body != "last" {
				t.Errorf("%s: %q", bucket, resp.Body)
			}
			c.Close()
		}
	})
}
