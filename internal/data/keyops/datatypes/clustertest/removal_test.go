package clustertest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

const (
	mapKey    = "/types/maps/buckets/b/datatypes/k"
	sketchKey = "/types/hlls/buckets/b/datatypes/k"
)

// runLine sends one line in a batch for the bucket b of a bucket type.
func runLine(m *nodetest.Node, bucketType, line string) nodetest.Response {
	m.Env.T.Helper()
	return m.Want(200, "POST", "/v1/types/"+bucketType+"/buckets/b/batch", line, "Content-Type", "application/x-ndjson")
}

// clientOf returns a Go client that has only the node m, and fails the test after a warning.
func clientOf(c *staged.Cluster, m *nodetest.Node) *client.Client {
	db, err := client.New(client.Config{
		Endpoints: []string{m.Self().HTTP}, HTTPClient: c.HTTP, OnWarning: func(text string) { c.T.Errorf("the client reports: %s", text) },
	})
	nodetest.Must(c.T, err)
	return db
}

func TestDeleteThatWouldKeepATotalIsRefused(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]struct {
		update staged.Call
		want   string
	}{
		"counters": {staged.NewCall("POST", staged.CounterKey, "1"), "301"},
		"default":  {staged.NewCall("POST", legacyKey, "1"), "301"},
		"maps":     {staged.NewCall("POST", mapKey, `{"update":{"n_counter":1}}`), `{"n_counter":301}`},
		"hlls":     {staged.NewCall("POST", sketchKey, `{"add":"a"}`), "1"},
	}

	for bucketType, test := range longtest.SampleByName(t, cases, "default", "maps") {
		staged.Run(t, bucketType, func(t *testing.T, c *staged.Cluster) {
			path := test.update.Path
			test.update.WantSuccess(c.Other)
			c.AwaitMetadata(c.Nodes)
			old := staged.ContextOf(c.Other, path)
			staged.SendBurst(c.Owners[0], test.update.WithQuery("w=all"))

			for _, m := range c.Nodes {
				nodetest.WantContains(t, m.Want(409, "DELETE", "/v1"+staged.ObjectPath(path), "", "X-Cartwheel-Context", old), `"context_too_old"`)
				if bucketType == "maps" {
					m.Want(409, "POST", "/v1"+path, fmt.Sprintf(`{"remove":"n_counter","context":%q}`, old), nodetest.AsJSON...)
				}
			}
			nodetest.WantContains(t, runLine(c.Forwarder, bucketType, fmt.Sprintf(`{"op":"delete","key":"k","context":%q}`, old)), `"context_too_old"`)

			db := clientOf(c, c.Forwarder)
			defer db.Close()
			key := client.Key{Type: bucketType, Bucket: "b", Key: "k"}
			if _, err := db.Delete(t.Context(), key, client.DeleteOptions{Context: old}); !errors.Is(err, client.ErrContextTooOld) {
				t.Errorf("the Go client has returned %v", err)
			}

			value, err := db.GetTyped(t.Context(), key, client.TypedGetOptions{Quorum: client.Quorum{R: "all"}})
			if err != nil || string(value.JSON) != test.want {
				t.Fatalf("the refused requests have left %+v, %v", value, err)
			}

			_, err = db.Delete(t.Context(), key, client.DeleteOptions{})
			nodetest.Must(t, err)
			c.Other.Want(404, "GET", "/v1"+path, "")
		})
	}
}

func TestRemovalWithoutAContextNeedsAMajorityOfTheOwners(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "one owner is left", func(t *testing.T, c *staged.Cluster) {
		writes := map[string]staged.Call{
			"default":  staged.NewCall("PUT", staged.PlainKey, "1"),
			"counters": staged.NewCall("POST", staged.CounterKey, "1"),
			"sets":     staged.NewCall("POST", staged.SetKey, `{"add":"a"}`),
		}
		for _, write := range writes {
			write.WithQuery("w=all").WantSuccess(c.Owners[0])
		}
		c.CutApart(c.Owners[1:], []*nodetest.Node{c.Owners[0], c.Other, c.Forwarder})
		time.Sleep(time.Minute) // All nodes give up the owners.

		db := clientOf(c, c.Forwarder)
		defer db.Close()
		for bucketType, write := range writes {
			path := "/v1" + staged.ObjectPath(write.Path)
			for _, m := range []*nodetest.Node{c.Owners[0], c.Forwarder} {
				nodetest.WantContains(t, m.Want(503, "DELETE", path, ""), "send the context of a read")
				m.Want(503, "DELETE", path, "", "Idempotency-Key", "delete")
				nodetest.WantContains(t, runLine(m, bucketType, `{"op":"delete","key":"k"}`), `"status":503`)
			}

			_, err := db.Delete(t.Context(), client.Key{Type: bucketType, Bucket: "b", Key: "k"}, client.DeleteOptions{})
			if missed, ok := errors.AsType[*client.QuorumError](err); !ok || missed.Requirement != "R" || missed.Got != 1 {
				t.Errorf("%s: the Go client has returned %v", bucketType, err)
			}
		}
		c.Forwarder.Want(503, "POST", "/v1"+staged.SetKey, `{"remove":"a"}`, nodetest.AsJSON...)
		nodetest.WantContains(t, runLine(c.Forwarder, "sets", `{"op":"update","key":"k","update":{"remove":"a"}}`), `"status":503`)
		c.WantValues(c.Forwarder, staged.SetKey, `["a"]`)

		for _, write := range writes {
			wantWarning(staged.NewCall("DELETE", staged.ObjectPath(write.Path), ""), c.Forwarder, "", "X-Cartwheel-Context", staged.ContextOf(c.Forwarder, write.Path))
		}
	})
}

func TestClientDeletesALinearizableKeyWithoutAWarning(t *testing.T) {
	staged.Run(t, "five nodes", func(t *testing.T, c *staged.Cluster) {
		staged.NewCall("PUT", "/types/consistent/buckets/b/keys/k", "1").WantSuccess(c.Other)

		db := clientOf(c, c.Other)
		defer db.Close()
		_, err := db.Delete(t.Context(), client.Key{Type: "consistent", Bucket: "b", Key: "k"}, client.DeleteOptions{})
		nodetest.Must(t, err)
	})
}
