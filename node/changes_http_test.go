package node_test

import (
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/web"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// openStalledFeed requests a feed on a connection that the caller does not read.
func openStalledFeed(m *nodetest.Node, path, protocol string) net.Conn {
	t := m.Env.T
	conn, err := m.Env.Net.Host("10.0.9.7").Dial(t.Context(), m.Self().HTTP)
	nodetest.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = fmt.Fprintf(conn, "GET %s %s\r\nHost: a\r\n\r\n", path, protocol)
	nodetest.Must(t, err)
	return conn
}

// hasMetric reports whether the node's metrics have a line.
func hasMetric(m *nodetest.Node, line string) bool {
	return strings.Contains(m.Want(200, "GET", "/metrics", "").Body, "\n"+line+"\n")
}

func TestChangesOverHTTP(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.ReapAfter = time.Second })
		a, b := nodes[0], nodes[1]
		doc := newSpecChecker(t, a.Want(200, "GET", "/openapi.yaml", "").Body)

		lines := a.OpenFeed("POST", "/buckets/b/changes?values=true")
		start := nodetest.LastCursor(t, lines.Await(time.Second, `"caught_up":true`))
		if got := b.BucketProp("b", "changes"); got != "24h" {
			t.Errorf("the POST has set changes to %v", got)
		}
		for name, want := range map[string]string{
			"Content-Type": "application/x-ndjson", "X-Accel-Buffering": "no", "Cache-Control": "no-store, no-transform", "Content-Encoding": "",
		} {
			if got := lines.Header.Get(name); got != want {
				t.Errorf("%s is %q, want %q", name, got, want)
			}
		}
		// These watchers share their events with the first one, but need other encodings.
		plain, escaped := a.OpenFeed("GET", "/buckets/b/changes"), a.OpenFeed("GET", "/buckets/b/changes?encoding=url&values=true")
		events := b.OpenFeed("GET", "/buckets/b/changes?values=true&prefix=a", "Accept", "text/event-stream")
		b.Put("a%C3%A4%0A", "one\n\ndata: two")
		lines.Await(time.Second, `{"key":"aä\n","status":200,`, `"context":"`, `"value":"one\n\ndata: two"}`)
		escaped.Await(time.Second, `{"key":"a%C3%A4%0A"`, `"value":"one`)
		if line := plain.Await(time.Second, `"key":`, `"content_type":"text/plain"`); strings.Contains(line, `"value"`) {
			t.Errorf("an event has a value without values=true: %s", line)
		}
		events.Await(time.Second, "event: change\n")
		events.Await(time.Second, `data: {"key":"a`, `"value":"one\n\ndata: two"}`)
		events.Await(time.Second, "event: cursor\n")
		id := nodetest.LastCursor(t, events.Await(time.Second, `data: {"cursor":`))
		events.Await(time.Second, "id: "+id+"\n")

		b.Put("siblings", "1")
		b.Put("siblings", "2")
		lines.Await(time.Second, `{"key":"siblings","status":300,`, `"value":"1"`, `"value":"2"`)
		b.Delete("siblings")
		if line := lines.Await(time.Second, `{"key":"siblings","status":404,"context":"`, `"deleted":true`); strings.Contains(line, `"error"`) {
			t.Errorf("a delete looks like a failure: %s", line)
		}
		b.Want(204, "PUT", "/buckets/b/keys/abrief", "v", nodetest.WithHeaders(nodetest.AsText, "X-Cartwheel-Expires", "+2s")...)
		lines.Await(time.Second, `{"key":"abrief","status":200,`, `"expires":"`)

		// Another node continues from a cursor, and Last-Event-ID wins over since.
		const resume = "/buckets/b/changes?follow=false&since="
		got := nodes[2].Want(200, "GET", resume+start, "")
		doc.check("GET", resume, got)
		if !strings.Contains(got.Body, `"key":"siblings"`) || !strings.HasSuffix(got.Body, `"caught_up":true}`+"\n") {
			t.Errorf("the changes since the start are %s", got.Body)
		}
		got = nodes[2].Want(200, "GET", resume+"now&prefix=a", "", "Accept", "text/event-stream", "Last-Event-ID", id)
		if !strings.Contains(got.Body, `"key":"abrief"`) || strings.Contains(got.Body, "siblings") ||
			!strings.HasSuffix(got.Body, "\n\nevent: end\ndata: {\"status\":200}\n\n") {
			t.Errorf("the events since the last id are %s", got.Body)
		}
		lines.Await(10*time.Minute, `{"key":"abrief","status":404`)

		// A feed is counted when it starts, and is not a request in flight.
		plain.Cancel()
		escaped.Cancel()
		time.Sleep(time.Second)
		for _, line := range []string{
			"cartwheel_changes_watchers 1", `cartwheel_requests_total{code="200",op="changes"} 3`, "cartwheel_requests_in_flight 0",
			`cartwheel_request_seconds_bucket{op="changes",le="1.6384"} 3`,
		} {
			if !hasMetric(a, line) {
				t.Errorf("the metrics lack %s", line)
			}
		}

		a.Want(204, "PUT", "/types/sets/props", `{"props":{"datatype":"set","changes":"1h"}}`, nodetest.AsJSON...)
		set := b.OpenFeed("GET", "/types/sets/buckets/b/changes?values=true")
		for _, element := range []string{"x", "y"} {
			a.Want(204, "POST", "/types/sets/buckets/b/datatypes/k", `{"add":"`+element+`"}`, nodetest.AsJSON...)
		}
		set.Await(time.Second, `{"key":"k","status":200,`, `"type":"set","value":["x","y"]}`)

		a.Want(204, "PUT", "/types/locks/props", `{"props":{"consistent":true}}`, nodetest.AsJSON...)
		locks := b.OpenFeed("POST", "/types/locks/buckets/b/changes?values=true")
		version := a.Want(204, "PUT", "/types/locks/buckets/b/keys/k", "anna", nodetest.AsText...).Header.Get(web.VersionHeader)
		locks.Await(time.Second, `{"key":"k","status":200,`, `"version":"`+version+`"`, `"value":"anna"`)
		a.Want(204, "DELETE", "/types/locks/buckets/b/keys/k", "")
		locks.Await(time.Second, `{"key":"k","status":404`)

		a.Want(204, "DELETE", "/types/locks/buckets/b/props", "")
		locks.WantEnd(time.Minute, 409, "POST /types/locks/buckets/b/changes")
		b.Stop()
		events.Await(time.Second, "event: end\n")
		events.WantEnd(time.Second, 503, "shutting down")
	})
}

func TestChangesCheckTokens(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		file, as := filepath.Join(env.Dir, "tokens.yaml"), map[auth.Role][]string{}
		for _, role := range []auth.Role{auth.Read, auth.Write, auth.Admin} {
			token, secret, err := auth.NewToken(role.String(), role, "b")
			nodetest.Must(t, err)
			nodetest.Must(t, auth.Add(file, token))
			as[role] = []string{"Authorization", "Bearer " + secret, "X-Forwarded-Proto", "https"}
		}
		a := env.StartCluster(1, func(c *node.Config) { c.Tokens = file })[0]
		const path = "/buckets/b/changes"
		nodetest.WantContains(t, a.Want(403, "POST", path, "", as[auth.Write]...), `the admin role for this bucket, which a token names as \"default/b\"`)
		a.Want(409, "GET", path, "", as[auth.Admin]...)
		admin := a.OpenFeed("POST", path, as[auth.Admin]...)
		if logs := env.Logs.String(); !regexp.MustCompile(`msg=audit.*admin.*POST.*/changes.*allowed`).MatchString(logs) {
			t.Errorf("the audit log lacks the open request that has turned the feed on")
		}
		reader := a.OpenFeed("POST", path, as[auth.Read]...) // The feed is on, so a POST needs no more than a GET.
		nodetest.Must(t, auth.Remove(file, "read"))
		reader.WantEnd(node.FilePollInterval+11*time.Second, 401, "unknown token")
		a.Want(204, "PUT", "/buckets/b/keys/k", "v", nodetest.WithHeaders(nodetest.AsText, as[auth.Write]...)...)
		admin.Await(time.Second, `{"key":"k"`)
	})
}

func TestStalledWatchersHoldUpNothing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1)[0]
		const path = "/buckets/b/changes?values=true"
		fast := a.OpenFeed("POST", path)
		// The second client is served by net/http.
		stall := func() {
			openStalledFeed(a, path, "HTTP/1.1")
			openStalledFeed(a, path, "HTTP/1.0")
			time.Sleep(time.Second)
		}
		// Escaping makes this value six times as long, which is more than a connection buffers.
		value := strings.Repeat("\x00", 300<<10)
		write := func(keys ...string) {
			for _, key := range keys {
				a.Put(key, value)
				var event struct{ Value string }
				nodetest.Must(t, json.Unmarshal([]byte(fast.Await(time.Second, `{"key":"`+key+`"`)), &event))
				if event.Value != value {
					t.Errorf("the event of %s has a different value of %d bytes", key, len(event.Value))
				}
			}
		}
		stall()
		write("k1", "k2")
		if !hasMetric(a, "cartwheel_changes_watchers 3") {
			t.Error("the stalled clients are not connected")
		}
		time.Sleep(web.ChunkTimeout + time.Second)
		if !hasMetric(a, "cartwheel_changes_watchers 1") {
			t.Error("the stalled clients are still connected")
		}

		stall()
		write("k3")
		start := time.Now()
		a.Stop()
		if time.Since(start) >= node.ShutdownTimeout/2 {
			t.Errorf("the shutdown took %v", time.Since(start))
		}
		fast.WantEnd(time.Second, 503, "shutting down")
	})
}

func TestWatchersLeaveRoomForOtherRequests(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a := env.StartCluster(1, func(c *node.Config) { c.Memory = memlimit.SafeTotal })[0]
		const path = "/buckets/b/changes?values=true"
		a.Want(200, "POST", path+"&follow=false", "")

		// Stalled clients use up the watchers' half of the response budget. Two clients share each event, which is charged once.
		value := strings.Repeat("\x00", 1<<20-1000)
		var stalled []net.Conn
		for _, key := range nodetest.NumberedKeys("k", int(a.Config.MemoryBudgets().Responses/2/(2<<20))) {
			stalled = append(stalled, openStalledFeed(a, path+"&prefix="+key, "HTTP/1.1"))
			time.Sleep(100 * time.Millisecond)
			stalled = append(stalled, openStalledFeed(a, path+"&prefix="+key, "HTTP/1.1"))
			time.Sleep(100 * time.Millisecond)
			a.Put(key, value)
		}
		time.Sleep(time.Second)
		if !hasMetric(a, fmt.Sprint("cartwheel_changes_watchers ", len(stalled))) {
			t.Error("a stalled client has been disconnected early")
		}
		refused := a.OpenFeed("GET", path+"&prefix=late")
		cursor := nodetest.LastCursor(t, refused.Await(time.Second, `"cursor"`))
		a.Put("late", strings.Repeat("v", 100<<10))
		refused.WantEnd(time.Second, 503, "memory budget")
		a.Get("k0", value)
		for _, conn := range stalled {
			nodetest.Must(t, conn.Close())
		}
		time.Sleep(time.Second)
		a.OpenFeed("GET", path+"&prefix=late&follow=false&since="+cursor).Await(time.Second, `{"key":"late"`, `vvv"}`)

		time.Sleep(time.Second)
		for range a.Config.MaxWatchers() {
			openStalledFeed(a, path, "HTTP/1.1")
		}
		time.Sleep(time.Second)
		nodetest.WantContains(t, a.Want(503, "GET", path+"&follow=false", ""), "maximum of 384 watchers")
		a.Put("k", "v")
	})
}
