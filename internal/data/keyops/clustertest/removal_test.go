package clustertest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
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
func (c *stagedCluster) clientOf(m *nodetest.Node) *client.Client {
	db, err := client.New(client.Config{
		Endpoints: []string{m.Self().HTTP}, HTTPClient: c.HTTP, OnWarning: func(text string) { c.T.Errorf("the client reports: %s", text) },
	})
	nodetest.Must(c.T, err)
	return db
}

func TestDeleteThatWouldKeepATotalIsRefused(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]struct {
		update call
		want   string
	}{
		"counters": {call{"POST", counterKey, "1"}, "301"},
		"default":  {call{"POST", legacyKey, "1"}, "301"},
		"maps":     {call{"POST", mapKey, `{"update":{"n_counter":1}}`}, `{"n_counter":301}`},
		"hlls":     {call{"POST", sketchKey, `{"add":"a"}`}, "1"},
	}

	for bucketType, test := range longtest.SampleByName(t, cases, "default", "maps") {
		runOnFiveNodes(t, bucketType, func(t *testing.T, c *stagedCluster) {
			path := test.update.path
			test.update.wantSuccess(c.other)
			c.AwaitMetadata(c.nodes)
			old := contextOf(c.other, path)
			sendBurst(c.owners[0], test.update.withQuery("w=all"))

			for _, m := range c.nodes {
				nodetest.WantContains(t, m.Want(409, "DELETE", "/v1"+objectPath(path), "", "X-Cartwheel-Context", old), `"context_too_old"`)
				if bucketType == "maps" {
					m.Want(409, "POST", "/v1"+path, fmt.Sprintf(`{"remove":"n_counter","context":%q}`, old), nodetest.AsJSON...)
				}
			}
			nodetest.WantContains(t, runLine(c.forwarder, bucketType, fmt.Sprintf(`{"op":"delete","key":"k","context":%q}`, old)), `"context_too_old"`)

			db := c.clientOf(c.forwarder)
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
			c.other.Want(404, "GET", "/v1"+path, "")
		})
	}
}

func TestRemovalWithoutAContextNeedsAMajorityOfTheOwners(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "one owner is left", func(t *testing.T, c *stagedCluster) {
		writes := map[string]call{
			"default":  {"PUT", plainKey, "1"},
			"counters": {"POST", counterKey, "1"},
			"sets":     {"POST", setKey, `{"add":"a"}`},
		}
		for _, write := range writes {
			write.withQuery("w=all").wantSuccess(c.owners[0])
		}
		c.CutApart(c.owners[1:], []*nodetest.Node{c.owners[0], c.other, c.forwarder})
		time.Sleep(time.Minute) // All nodes give up the owners.

		db := c.clientOf(c.forwarder)
		defer db.Close()
		for bucketType, write := range writes {
			path := "/v1" + objectPath(write.path)
			for _, m := range []*nodetest.Node{c.owners[0], c.forwarder} {
				nodetest.WantContains(t, m.Want(503, "DELETE", path, ""), "send the context of a read")
				m.Want(503, "DELETE", path, "", "Idempotency-Key", "delete")
				nodetest.WantContains(t, runLine(m, bucketType, `{"op":"delete","key":"k"}`), `"status":503`)
			}

			_, err := db.Delete(t.Context(), client.Key{Type: bucketType, Bucket: "b", Key: "k"}, client.DeleteOptions{})
			if missed, ok := errors.AsType[*client.QuorumError](err); !ok || missed.Requirement != "R" || missed.Got != 1 {
				t.Errorf("%s: the Go client has returned %v", bucketType, err)
			}
		}
		c.forwarder.Want(503, "POST", "/v1"+setKey, `{"remove":"a"}`, nodetest.AsJSON...)
		nodetest.WantContains(t, runLine(c.forwarder, "sets", `{"op":"update","key":"k","update":{"remove":"a"}}`), `"status":503`)
		c.wantValues(c.forwarder, setKey, `["a"]`)

		for _, write := range writes {
			call{"DELETE", objectPath(write.path), ""}.wantWarning(c.forwarder, "", "X-Cartwheel-Context", contextOf(c.forwarder, write.path))
		}
	})
}

func TestClientDeletesALinearizableKeyWithoutAWarning(t *testing.T) {
	runOnFiveNodes(t, "five nodes", func(t *testing.T, c *stagedCluster) {
		call{"PUT", "/types/consistent/buckets/b/keys/k", "1"}.wantSuccess(c.other)

		db := c.clientOf(c.other)
		defer db.Close()
		_, err := db.Delete(t.Context(), client.Key{Type: "consistent", Bucket: "b", Key: "k"}, client.DeleteOptions{})
		nodetest.Must(t, err)
	})
}
