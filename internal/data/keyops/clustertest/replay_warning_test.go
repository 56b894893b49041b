package clustertest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// A write that is replayed after its value was deleted or has expired changes nothing, and the response says so.
func TestReplayOfVanishedWriteWarns(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4) // One node is no owner, and forwards each write.
		const warning = "not applied again"
		send := func(m *nodetest.Node, warns bool, method, path, body string, headers ...string) {
			t.Helper()
			got := m.Want(http.StatusNoContent, method, path+"?w=all", body, append(headers, "Content-Type", "application/json")...)
			if text := got.Header.Get("X-Cartwheel-Warning"); strings.Contains(text, warning) != warns {
				t.Errorf("%s %s with %q has the warning %q", method, path, headers, text)
			}
		}
		for _, tc := range []struct{ bucket, route, body string }{
			{"/types/counters/buckets/b", "/datatypes/", "10"},
			{"/types/sets/buckets/b", "/datatypes/", `{"add":"a"}`},
			{"/types/gsets/buckets/b", "/datatypes/", `{"add":"a"}`},
			{"/types/hlls/buckets/b", "/datatypes/", `{"add":"a"}`},
			{"/types/maps/buckets/b", "/datatypes/", `{"update":{"n_counter":1}}`},
			{"/buckets/legacy", "/counters/", "10"},
			{"/buckets/plain", "/keys/", "10"},
		} {
			for _, header := range []string{"Idempotency-Key", "X-Cartwheel-Request-Id"} {
				for _, end := range []string{"deleted", "expired"} {
					key, id := end+header, []string{header, strings.Repeat("1", 32), "X-Cartwheel-Expires", "+2s"}
					path := tc.bucket + tc.route + key
					replay := func(warns bool) {
						for _, m := range nodes {
							send(m, warns, "POST", path, tc.body, id...)
						}
					}
					replay(false)
					if end == "expired" {
						time.Sleep(3 * time.Second)
					} else {
						send(nodes[0], false, "DELETE", tc.bucket+"/keys/"+key, "", id[:2]...)
					}
					replay(true)
					nodes[0].Want(http.StatusNotFound, "GET", path+"?r=all", "")

					// A new value must not hide that the replay has had no effect.
					send(nodes[0], false, "POST", path, tc.body)
					replay(true)
					if end == "deleted" {
						send(nodes[1], true, "DELETE", tc.bucket+"/keys/"+key, "", id[:2]...)
					}
					nodes[0].Want(http.StatusOK, "GET", path+"?r=all", "")
				}
			}
		}

		batch := func(id, lines string, warnings int) {
			t.Helper()
			got := nodes[0].Want(http.StatusOK, "POST", "/buckets/b/batch?w=all", lines, "Content-Type", "application/x-ndjson", "Idempotency-Key", id)
			if strings.Count(got.Body, warning) != warnings {
				t.Errorf("want %d warnings in %s", warnings, got.Body)
			}
		}
		const writes = `{"op":"put","key":"k","value":"v"}` + "\n" + `{"op":"update","key":"c","update":1}`
		const deletes = `{"op":"delete","key":"k"}` + "\n" + `{"op":"delete","key":"c"}`
		batch("first", writes, 0)
		batch("first", deletes, 0)
		batch("first", writes, 2)
		batch("second", writes, 0)
		batch("first", deletes, 2)

		var reported string
		c, err := client.New(client.Config{Endpoints: []string{nodes[0].Self().HTTP}, HTTPClient: env.HTTP, OnWarning: func(text string) { reported = text }})
		nodetest.Must(t, err)
		defer c.Close()
		increment := client.BatchOp{Kind: client.BatchUpdate, Key: "go", Update: client.CounterOp(1), RequestID: client.NewRequestID()}
		_, err = c.BatchDo(t.Context(), client.Bucket{Type: "counters", Name: "b"},
			[]client.BatchOp{increment, {Kind: client.BatchDelete, Key: "go"}, increment}, client.BatchOptions{})
		nodetest.Must(t, err)
		if !strings.Contains(reported, warning) {
			t.Errorf("the Go client reported the warning %q", reported)
		}
	})
}
