package node

// sleep-ok: every test runs in the bubble of inPlace.

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/client"
)

// redelete is one way to send a delete with a request id; context is that of a read before it.
type redelete func(m *machine, path, context string)

// redeletes are all of them.
func redeletes(t *testing.T) map[string]redelete {
	const id = "0123456789abcdef0123456789abcdef"
	return map[string]redelete{
		"alone": func(m *machine, path, _ string) {
			m.want(http.StatusNoContent, "DELETE", path, "", "X-Cartwheel-Request-Id", id)
		},
		"with-context": func(m *machine, path, context string) {
			m.want(http.StatusNoContent, "DELETE", path, "", "X-Cartwheel-Request-Id", id, "X-Riak-Vclock", context)
		},
		"line": func(m *machine, path, _ string) {
			bucket, key, _ := strings.Cut(path, "/keys/")
			line := fmt.Sprintf(`{"op":"delete","key":%q,"request_id":%q}`+"\n", key, id)
			a := m.want(http.StatusOK, "POST", bucket+"/batch", line, "Content-Type", "application/x-ndjson")
			if !strings.Contains(a.body, `"status":204`) {
				t.Error(a.body)
			}
		},
	}
}

// A client that got no answer to a DELETE sends it again, to any node. If somebody has seen the
// deletion meanwhile and stored a new value, that value stays, also if the node that is asked now
// remembers nothing.
func TestRepeatedDeleteDeletesNothingNewer(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[0].setProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		plain := []string{"Content-Type", "text/plain"}
		contexts := map[string]string{}
		each := func(do func(path string, del redelete)) {
			for _, bucket := range []string{"many", "single"} {
				for form, del := range redeletes(t) {
					do("/buckets/"+bucket+"/keys/"+form, del)
				}
			}
		}
		each(func(path string, del redelete) {
			nodes[0].want(http.StatusNoContent, "PUT", path, "old", plain...)
			contexts[path] = nodes[0].want(http.StatusOK, "GET", path, "").header.Get("X-Riak-Vclock")
			del(nodes[0], path, contexts[path])
			nodes[1].replace(path, "new")
		})
		again(nodes, nodes[2])
		each(func(path string, del redelete) {
			for i, m := range nodes {
				del(m, path, contexts[path])
				if a := nodes[1].want(http.StatusOK, "GET", path+"?r=all", ""); a.body != "new" {
					t.Fatalf("%s, again at node %d: %q", path, i+1, a.body)
				}
			}
		})
	})
}

// A delete that has found nothing is known as well: another try, which may have waited at a node that stood still, does not
// delete what the client has stored since.
func TestDeleteOfNothingIsNotDoneLater(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[0].setProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		for _, path := range []string{"/buckets/many/keys/k", "/buckets/single/keys/k"} {
			nodes[0].named(http.StatusNotFound, "DELETE", path, "", "d")
			nodes[1].want(http.StatusNoContent, "PUT", path, "new", "Content-Type", "text/plain")
			nodes[2].named(http.StatusNoContent, "DELETE", path, "", "d")
			if a := nodes[0].want(http.StatusOK, "GET", path+"?r=all", ""); a.body != "new" {
				t.Errorf("%s: %q", path, a.body)
			}
		}
	})
}

// losing is a network that loses the answer to the first delete, after which something happens.
type losing struct {
	http.RoundTripper
	then func() // nil afterwards
}

func (l *losing) RoundTrip(r *http.Request) (*http.Response, error) {
	a, err := l.RoundTripper.RoundTrip(r)
	if err != nil || l.then == nil || r.Method == http.MethodHead {
		return a, err
	}
	_, _ = io.Copy(io.Discard, a.Body)
	_ = a.Body.Close()
	then := l.then
	l.then = nil
	then()
	return nil, io.ErrUnexpectedEOF
}

// One call of the Go client's Delete deletes one thing, however often it has to ask: what was
// stored after the deletion was seen stays. A context holds also when no node remembers anything.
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
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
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
			lost := &losing{RoundTripper: p.http.Transport}
			lost.then = func() {
				nodes[2].want(http.StatusNotFound, "GET", path, "")
				nodes[2].replace(path, "new")
				if test.restart {
					again(nodes, nodes[0], nodes[1], nodes[2])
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
			if err := test.del(t.Context(), c, client.Key{Bucket: test.bucket, Key: test.key}); err != nil || lost.then != nil {
				t.Errorf("%s: %v, answer lost %t", path, err, lost.then == nil)
			}
			if a := nodes[1].want(http.StatusOK, "GET", path+"?r=all", ""); a.body != "new" {
				t.Errorf("%s: the new value is gone: %q", path, a.body)
			}
			c.Close()
		}
	})
}

// The answer to a batch is lost, and the Go client sends it again. The last write of the key stays.
func TestRepeatedBatchKeepsItsLastWrite(t *testing.T) {
	put := func(value string) client.BatchOp {
		return client.BatchOp{Kind: client.BatchPut, Key: "k", Value: client.Value{Body: []byte(value)}}
	}
	batches := map[string][]client.BatchOp{"many": {{Kind: client.BatchDelete, Key: "k"}}}
	for i := range 20 {
		batches["single"] = append(batches["single"], put(fmt.Sprint(i)))
	}
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[0].setProps(http.StatusNoContent, "single", `{"allow_mult":false}`)
		for bucket, ops := range batches {
			lost := &losing{RoundTripper: p.http.Transport, then: func() {}}
			c, err := client.New(client.Config{Endpoints: []string{"http://" + nodes[0].Self().HTTP}, HTTPClient: &http.Client{Transport: lost}})
			must(t, err)
			done, err := c.BatchDo(t.Context(), client.Bucket{Name: bucket}, append(ops, put("last")), client.BatchOptions{})
			must(t, err)
			must(t, done[len(ops)].Err)
			if a := nodes[1].want(http.StatusOK, "GET", "/buckets/"+bucket+"/keys/k", ""); a.body != "last" {
				t.Errorf("%s: %q", bucket, a.body)
			}
			c.Close()
		}
	})
}
