package node_test

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// The watchers of one node share their events, but each sees the siblings under its own rule.
func TestWatchersResolveByTheirOwnRules(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1)[0]
		a.Want(204, "PUT", "/buckets/b/props", `{"props":{"changes":"1h","resolve":"lww"}}`, nodetest.AsJSON...)

		const path = "/v1/buckets/b/changes?"
		wanted := map[string][]string{
			"values=true":                    {`"status":200,`, `"refresh_at":"`, `"json":[2]}`},
			"values=true&resolve=default":    {`"status":200,`, `"refresh_at":"`, `"json":[2]}`},
			"values=true&resolve=lww":        {`"status":200,`, `"refresh_at":"`, `"json":[2]}`},
			"values=true&resolve=union":      {`"status":200,`, `"refresh_at":"`, `"json":[1,2]}`},
			"values=true&resolve=siblings":   {`"status":409,`, `"json":[1]}`, `"json":[2]}`},
			"values=true&resolve=json_merge": {`"status":409,`, `"json":[1]}`, `"json":[2]}`},
			"resolve=union":                  {`"status":200,`, `"refresh_at":"`, `"content_type":"application/json"}`},
			"resolve=siblings":               {`"status":409,`, `"content_type":"application/json"}]}`},
		}
		feeds := map[string]*nodetest.Feed{}
		for query := range wanted {
			feeds[query] = a.OpenFeed("GET", path+query)
			feeds[query].Await(time.Second, `"caught_up":true`)
		}

		a.Want(204, "PUT", "/buckets/b/keys/k", "[1]", nodetest.AsJSON...)
		for _, feed := range feeds {
			feed.Await(time.Second, `{"key":"k","status":200,`)
		}

		a.Want(204, "PUT", "/buckets/b/keys/k", "[2]", nodetest.WithHeaders(nodetest.AsJSON, "X-Cartwheel-Expires", "+1h")...)
		for query, parts := range wanted {
			event := feeds[query].Await(time.Second, `{"key":"k",`)
			for _, part := range parts {
				if !strings.Contains(event, part) {
					t.Errorf("with %s, the event lacks %s: %s", query, part, event)
				}
			}
		}

		nodetest.WantContains(t, a.Want(400, "POST", "/v1/buckets/off/changes?resolve=newest", ""), "json_merge")
		a.Want(409, "GET", "/v1/buckets/off/changes", "") // The rejected POST has not turned the feed on.
	})
}
