package clustertest

import (
	"errors"
	"net/http"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

// In a bucket that resolves siblings, a client can make a conditional write with the ETag and
// context of a read, whichever resolve mode the read used. The write is rejected once another write
// has happened.
func TestConditionalWriteWithETagOfSiblings(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "sets", `{"resolve":"union"}`)
		c, err := client.New(client.Config{Endpoints: []string{"http://" + nodes[0].Self().HTTP}, HTTPClient: &http.Client{Transport: env.HTTP.Transport}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, resolve := range []string{"", client.ResolveSiblings, "lww"} {
			key := client.Key{Bucket: "sets", Key: "k" + resolve}
			put := func(body string, options client.PutOptions) error {
				_, err := c.Put(t.Context(), key, client.Value{ContentType: "application/json", Body: []byte(body)}, options)
				return err
			}
			if err := errors.Join(put(`["a"]`, client.PutOptions{}), put(`["b"]`, client.PutOptions{})); err != nil {
				t.Fatal(err)
			}
			read, err := c.Get(t.Context(), key, client.GetOptions{Resolve: resolve})
			if err != nil {
				t.Fatal(err)
			}
			guarded := client.PutOptions{Context: read.Context, Conditions: client.Conditions{IfMatch: read.ETag}}
			if err := put(`["a","b","c"]`, guarded); err != nil {
				t.Errorf("read with resolve=%q, tag %s, and no other write: %v", resolve, read.ETag, err)
			}
			if err := put(`["d"]`, guarded); !errors.Is(err, client.ErrPrecondition) {
				t.Errorf("read with resolve=%q before another write: %v", resolve, err)
			}
		}
	})
}
