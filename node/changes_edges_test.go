package node

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func TestResolvedValuesSayWhenTheyChange(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		a := env.startCluster(1)[0]
		for rule, values := range map[string][3]string{
			"lww": {"1", "2", "3"}, "max": {"1", "2", "3"}, "json_merge": {`{"a":1}`, `{"b":2}`, `{"c":3}`},
			"union": {"[1]", "[2]", `"This sibling prevents a merge."`},
		} {
			bucket := "/buckets/" + rule
			a.want(204, "PUT", bucket+"/props", `{"props":{"changes":"1h","resolve":"`+rule+`"}}`, "Content-Type", "application/json")
			var expiries [3]string
			for i, value := range values {
				expiries[i] = time.Now().Add(time.Duration(3-i) * 5 * time.Second).UTC().Format(time.RFC3339)
				a.want(204, "PUT", bucket+"/keys/k", value, "Content-Type", "application/json", "X-Cartwheel-Expires", expiries[i])
			}
			// The field expires is enough for the last sibling.
			for _, want := range []string{expiries[2], expiries[1], ""} {
				var event struct {
					Status    int
					RefreshAt string `json:"refresh_at"`
				}
				line := a.openFeed("GET", bucket+"/changes?since=all&follow=false").await(time.Minute, `"key":"k"`)
				must(t, json.Unmarshal([]byte(line), &event))
				header := a.want(event.Status, "GET", bucket+"/keys/k", "").header.Get("X-Cartwheel-Refresh-At")
				if event.RefreshAt != want || header != want {
					t.Errorf("resolve=%s: the event has the time %q, and a read has %q, want %q", rule, event.RefreshAt, header, want)
				}
				time.Sleep(5 * time.Second)
			}
		}
	})
}

func TestAMistakenWatchDoesNotLookQuiet(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		a := env.startCluster(1)[0]
		a.put("key", "v")
		for path, want := range map[string]string{
			"/buckets/b/changes?follow=false":           "",
			"/buckets/b/changes?follow=false&prefix=k":  "",
			"/buckets/b/changes?follow=false&prefix=k*": "no keys with this prefix",
			"/buckets/typo/changes?follow=false":        "no keys;",
		} {
			first := a.want(200, "POST", path, "")
			if got := first.header.Get("X-Cartwheel-Warning"); !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%s has the warning %q, want %q", path, got, want)
			}
			if got := a.want(200, "GET", path+"&since="+lastCursor(t, first.body), "").header.Get("X-Cartwheel-Warning"); got != "" {
				t.Errorf("%s has the warning %q when it is resumed", path, got)
			}
		}
	})
}

//test:heavy
func TestAnIsolatedNodeDoesNotSayThatAFeedIsOff(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		const path = "/buckets/b/changes?follow=false"
		nodes[0].want(409, "GET", path, "")
		env.net.Partition([]string{nodes[0].networkHost()}, []string{nodes[1].networkHost(), nodes[2].networkHost()})
		time.Sleep(30 * time.Second)
		nodes[0].want(503, "GET", path, "")
	})
}
