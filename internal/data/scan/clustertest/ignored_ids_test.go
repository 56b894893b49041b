package clustertest

import (
	"net/http"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

const requestID = "0123456789abcdef0123456789abcdef"

func TestDropWithAnIDNeedsACutoff(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		before := "&before=" + time.Now().UTC().Format(time.RFC3339)

		for _, path := range []string{"/buckets/b?confirm=b", "/v1/buckets/b/keys?prefix=k&confirm=b"} {
			for _, header := range []string{"Idempotency-Key", "X-Cartwheel-Request-Id"} {
				time.Sleep(time.Second)
				m.Put("k", "later")
				time.Sleep(time.Second)

				nodetest.WantContains(t, m.Want(http.StatusBadRequest, "DELETE", path, "", header, requestID), "before")
				resp := m.Want(http.StatusOK, "DELETE", path+before, "", header, requestID)
				nodetest.WantContains(t, resp, `"dropped":0,"kept":1,"done":true`)
			}
		}
	})
}

func TestPropertiesRefuseAnIdempotencyKeyAndMisspellings(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		paths := []string{"/v1/buckets/b/props", "/buckets/b/props", "/riak/b", "/types/t/props"}

		before := m.Props.Digest()
		for _, path := range paths {
			m.Want(http.StatusBadRequest, "PUT", path, `{"props":{"r":1}}`, "Content-Type", "application/json", "Idempotency-Key", requestID)
			nodetest.WantContains(t, m.Want(http.StatusBadRequest, "PUT", path, `{"props":{"r":1,"alow_mult":false}}`, nodetest.AsJSON...), "allow_mult?")
		}
		m.Want(http.StatusBadRequest, "DELETE", paths[0], "", "Idempotency-Key", requestID)
		if m.Props.Digest() != before {
			t.Error("a refused request has changed the properties")
		}

		for _, path := range paths {
			m.Want(http.StatusNoContent, "PUT", path, `{"props":{"r":1}}`, "Content-Type", "application/json", "X-Cartwheel-Request-Id", requestID)
		}
	})
}

func TestClientSendsNoIgnoredIDs(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		c, err := client.New(client.Config{HTTPClient: env.HTTP, Endpoints: []string{m.Self().HTTP}, OnWarning: func(text string) { t.Error(text) }})
		nodetest.Must(t, err)
		defer c.Close()

		bucket := client.Bucket{Name: "b"}
		nodetest.Must(t, c.SetProperties(t.Context(), bucket, map[string]any{"r": 1}))
		_, err = c.DropBucket(t.Context(), bucket, client.DropOptions{})
		nodetest.Must(t, err)
	})
}
