package node

import (
	"testing"
	"time"
)

func TestAnEventSourceSurvivesTheRateLimit(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		a := env.startCluster(1, func(c *Config) { c.ClientRate = 1 })[0]
		const path, events = "/buckets/b/changes?follow=false", "text/event-stream"
		cursor := lastCursor(t, a.want(200, "POST", path, "").body)
		a.want(429, "GET", path, "", "Accept", events)
		a.openFeed("GET", path, "Accept", events, "Last-Event-ID", cursor).wantEnd(time.Second, 429, "rate limit")
		a.openFeed("GET", path, "Accept", events, "Cache-Control", "no-cache").wantEnd(time.Second, 429, "rate limit")
		time.Sleep(time.Minute)
		a.want(400, "GET", path, "", "Accept", events, "Last-Event-ID", "damaged")
	})
}
