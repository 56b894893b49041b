package clustertest

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestResolvedValuesSayWhenTheyChange(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1)[0]
		for rule, values := range map[string][3]string{
			"lww": {"1", "2", "3"}, "max": {"1", "2", "3"}, "json_merge": {`{"a":1}`, `{"b":2}`, `{"c":3}`},
			"union": {"[1]", "[2]", `"This sibling prevents a merge."`},
		} {
			bucket := "/buckets/" + rule
			a.Want(204, "PUT", bucket+"/props", `{"props":{"changes":"1h","resolve":"`+rule+`"}}`, "Content-Type", "application/json")
			var expiries [3]string
			for i, value := range values {
				expiries[i] = time.Now().Add(time.Duration(3-i) * 5 * time.Second).UTC().Format(time.RFC3339)
				a.Want(204, "PUT", bucket+"/keys/k", value, "Content-Type", "application/json", "X-Cartwheel-Expires", expiries[i])
			}
			// The field expires is enough for the last sibling.
			for _, want := range []string{expiries[2], expiries[1], ""} {
				var event struct {
					Status    int
					RefreshAt string `json:"refresh_at"`
				}
				line := a.OpenFeed("GET", bucket+"/changes?since=all&follow=false").Await(time.Minute, `"key":"k"`)
				nodetest.Must(t, json.Unmarshal([]byte(line), &event))
				header := a.Want(event.Status, "GET", bucket+"/keys/k", "").Header.Get("X-Cartwheel-Refresh-At")
				if event.RefreshAt != want || header != want {
					t.Errorf("resolve=%s: the event has the time %q, and a read has %q, want %q", rule, event.RefreshAt, header, want)
				}
				time.Sleep(5 * time.Second)
			}
		}
	})
}

func TestAMistakenWatchDoesNotLookQuiet(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1)[0]
		a.Put("key", "v")
		for path, want := range map[string]string{
			"/buckets/b/changes?follow=false":           "",
			"/buckets/b/changes?follow=false&prefix=k":  "",
			"/buckets/b/changes?follow=false&prefix=k*": "no keys with this prefix",
			"/buckets/typo/changes?follow=false":        "no keys;",
		} {
			first := a.Want(200, "POST", path, "")
			if got := first.Header.Get("X-Cartwheel-Warning"); !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%s has the warning %q, want %q", path, got, want)
			}
			if got := a.Want(200, "GET", path+"&since="+nodetest.LastCursor(t, first.Body), "").Header.Get("X-Cartwheel-Warning"); got != "" {
				t.Errorf("%s has the warning %q when it is resumed", path, got)
			}
		}
	})
}

func TestAnIsolatedNodeDoesNotSayThatAFeedIsOff(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		const path = "/buckets/b/changes?follow=false"
		nodes[0].Want(409, "GET", path, "")
		env.CutApart(nodes[:1], nodes[1:])
		nodes[0].Want(503, "GET", path, "")
	})
}

func TestAnEventSourceSurvivesTheRateLimit(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1, func(c *node.Config) { c.ClientRate = 1 })[0]
		const path, events = "/buckets/b/changes?follow=false", "text/event-stream"
		cursor := nodetest.LastCursor(t, a.Want(200, "POST", path, "").Body)
		a.Want(429, "GET", path, "", "Accept", events)
		a.OpenFeed("GET", path, "Accept", events, "Last-Event-ID", cursor).WantEnd(time.Second, 429, "rate limit")
		a.OpenFeed("GET", path, "Accept", events, "Cache-Control", "no-cache").WantEnd(time.Second, 429, "rate limit")
		time.Sleep(time.Minute)
		a.Want(400, "GET", path, "", "Accept", events, "Last-Event-ID", "damaged")
	})
}

func TestChangesWithoutAMajority(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		a := nodes[0]
		const path = "/buckets/b/changes?follow=false"
		cursor := nodetest.LastCursor(t, a.Want(200, "POST", path, "").Body)
		a.Put("k", "v")
		following := a.OpenFeed("GET", "/buckets/b/changes")
		// The first cursor reaches the client before the node can have read the other members' logs.
		finite := a.OpenFeed("GET", path+"&since="+cursor)
		env.Net.Partition([]string{a.Host()}, []string{nodes[1].Host(), nodes[2].Host()})
		finite.Await(time.Minute, `"waiting":"`)
		blockedAt := time.Now()
		finite.WantEnd(31*time.Second, 503, "has been blocked for 30s")
		if waited := time.Since(blockedAt); waited < 29*time.Second {
			t.Errorf("the feed has waited only %v", waited)
		}
		following.Await(time.Second, `"waiting":"`)
		a.Want(503, "GET", path+"&since="+cursor, "")
		a.Want(503, "GET", path, "", "Accept", "text/event-stream")
		// An EventSource that reconnects would give up after an error status.
		a.OpenFeed("GET", path, "Accept", "text/event-stream", "Last-Event-ID", cursor).WantEnd(time.Second, 503, "too few members")

		env.Net.HealAll()
		env.Await("the nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		a.Put("later", "v")
		following.Await(time.Minute, `{"key":"later"`)
	})
}

// An older version has stored the property changes like any unknown property.
func TestFreePropertyChangesLeavesTheFeedOff(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1)[0]
		older, err := props.NewTable(props.Config{Node: a.Self().UUID, Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
		nodetest.Must(t, err)
		change, err := props.ParseChange("default", "b", []byte(`{"props":{"unknown":"24h"}}`))
		nodetest.Must(t, err)
		delta, err := older.Apply(change)
		nodetest.Must(t, err)
		nodetest.Must(t, a.Props.Merge(bytes.ReplaceAll(delta, []byte("unknown"), []byte("changes"))))
		shown := a.Want(200, "GET", "/buckets/b/props", "")
		nodetest.WantContains(t, shown, `"changes":"24h"`)
		a.Want(204, "PUT", "/buckets/b/props", shown.Body, nodetest.AsJSON...)
		const path = "/buckets/b/changes?follow=false"
		a.Want(409, "GET", path, "")
		a.Want(200, "POST", path, "")
		a.Want(200, "GET", path, "")
	})
}
