package node

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/web"
)

// httpFeed is the open response of a change feed.
type httpFeed struct {
	t      *testing.T
	header http.Header
	body   io.ReadCloser
	lines  *bufio.Reader
	cancel context.CancelFunc
}

// openFeed sends a request for a feed, and fails the test unless the status is 200.
func (m *testNode) openFeed(method, path string, headers ...string) *httpFeed {
	t := m.env.t
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	req, err := http.NewRequestWithContext(ctx, method, "http://"+m.Self().HTTP+path, nil)
	must(t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	// Without "Connection: close", the request stays on the fast path.
	transport := m.env.http.Transport.(*http.Transport).Clone()
	transport.DisableKeepAlives = false
	resp, err := transport.RoundTrip(req)
	must(t, err)
	f := &httpFeed{t, resp.Header, resp.Body, bufio.NewReader(resp.Body), func() { cancel(); transport.CloseIdleConnections() }}
	t.Cleanup(f.cancel)
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %d %s", method, path, resp.StatusCode, f.rest())
	}
	return f
}

// await returns the next line that contains all the texts, and fails the test if none arrives within the timeout.
func (f *httpFeed) await(timeout time.Duration, texts ...string) string {
	f.t.Helper()
	defer time.AfterFunc(timeout, f.cancel).Stop()
	for skipped := ""; ; {
		line, err := f.lines.ReadString('\n')
		if err != nil {
			f.t.Fatalf("no line with %q arrived within %v: %v\n%s", texts, timeout, err, skipped)
		}
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			return line
		}
		skipped += fmt.Sprintf("%.400s", line)
	}
}

// rest returns the rest of a response, which must end cleanly within a minute.
func (f *httpFeed) rest() string {
	f.t.Helper()
	defer time.AfterFunc(time.Minute, f.cancel).Stop()
	b, err := io.ReadAll(f.lines)
	must(f.t, err)
	return string(b)
}

// wantEnd fails the test unless the response ends with an error that has the status and contains the text.
func (f *httpFeed) wantEnd(timeout time.Duration, status int, text string) {
	f.t.Helper()
	f.await(timeout, `{"error":"`, text, fmt.Sprintf(`","status":%d}`, status))
	if rest := strings.TrimSpace(f.rest()); rest != "" {
		f.t.Errorf("the feed continues after its error: %.400s", rest)
	}
}

var cursorPattern = regexp.MustCompile(`"cursor":"([\w-]+)"`)

func lastCursor(t *testing.T, body string) string {
	t.Helper()
	found := cursorPattern.FindAllStringSubmatch(body, -1)
	if found == nil {
		t.Fatalf("the feed has no cursor: %.400s", body)
	}
	return found[len(found)-1][1]
}

// openStalledFeed requests a feed on a connection that the caller does not read.
func (m *testNode) openStalledFeed(path, protocol string) net.Conn {
	t := m.env.t
	conn, err := m.env.net.Host("10.0.9.7").Dial(t.Context(), m.Self().HTTP)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = fmt.Fprintf(conn, "GET %s %s\r\nHost: a\r\n\r\n", path, protocol)
	must(t, err)
	return conn
}

// hasMetric reports whether the node's metrics have a line.
func (m *testNode) hasMetric(line string) bool {
	return strings.Contains(m.want(200, "GET", "/metrics", "").body, "\n"+line+"\n")
}

//test:heavy
func TestChangesOverHTTP(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, func(c *Config) { c.ReapAfter = time.Second })
		a, b := nodes[0], nodes[1]
		doc := newSpecChecker(t, a.want(200, "GET", "/openapi.yaml", "").body)

		lines := a.openFeed("POST", "/buckets/b/changes?values=true")
		start := lastCursor(t, lines.await(time.Second, `"caught_up":true`))
		if got := b.bucketProp("b", "changes"); got != "24h" {
			t.Errorf("the POST has set changes to %v", got)
		}
		for name, want := range map[string]string{
			"Content-Type": "application/x-ndjson", "X-Accel-Buffering": "no", "Cache-Control": "no-store, no-transform", "Content-Encoding": "",
		} {
			if got := lines.header.Get(name); got != want {
				t.Errorf("%s is %q, want %q", name, got, want)
			}
		}
		// These watchers share their events with the first one, but need other encodings.
		plain, escaped := a.openFeed("GET", "/buckets/b/changes"), a.openFeed("GET", "/buckets/b/changes?encoding=url&values=true")
		events := b.openFeed("GET", "/buckets/b/changes?values=true&prefix=a", "Accept", "text/event-stream")
		b.put("a%FF%0A", "one\n\ndata: two")
		lines.await(time.Second, "{\"key\":\"a\\ufffd\\n\",\"status\":200,", `"context":"`, `"value":"one\n\ndata: two"}`)
		escaped.await(time.Second, `{"key":"a%FF%0A"`, `"value":"one`)
		if line := plain.await(time.Second, `"key":`, `"content_type":"text/plain"`); strings.Contains(line, `"value"`) {
			t.Errorf("an event has a value without values=true: %s", line)
		}
		events.await(time.Second, "event: change\n")
		events.await(time.Second, `data: {"key":"a`, `"value":"one\n\ndata: two"}`)
		events.await(time.Second, "event: cursor\n")
		id := lastCursor(t, events.await(time.Second, `data: {"cursor":`))
		events.await(time.Second, "id: "+id+"\n")

		b.put("siblings", "1")
		b.put("siblings", "2")
		lines.await(time.Second, `{"key":"siblings","status":300,`, `"value":"1"`, `"value":"2"`)
		b.delete("siblings")
		if line := lines.await(time.Second, `{"key":"siblings","status":404,"context":"`, `"deleted":true`); strings.Contains(line, `"error"`) {
			t.Errorf("a delete looks like a failure: %s", line)
		}
		b.want(204, "PUT", "/buckets/b/keys/abrief", "v", withHeaders(asText, "X-Cartwheel-Expires", "+2s")...)
		lines.await(time.Second, `{"key":"abrief","status":200,`, `"expires":"`)

		// Another node continues from a cursor, and Last-Event-ID wins over since.
		const resume = "/buckets/b/changes?follow=false&since="
		got := nodes[2].want(200, "GET", resume+start, "")
		doc.check("GET", resume, got)
		if !strings.Contains(got.body, `"key":"siblings"`) || !strings.HasSuffix(got.body, `"caught_up":true}`+"\n") {
			t.Errorf("the changes since the start are %s", got.body)
		}
		got = nodes[2].want(200, "GET", resume+"now&prefix=a", "", "Accept", "text/event-stream", "Last-Event-ID", id)
		if !strings.Contains(got.body, `"key":"abrief"`) || strings.Contains(got.body, "siblings") ||
			!strings.HasSuffix(got.body, "\n\nevent: end\ndata: {\"status\":200}\n\n") {
			t.Errorf("the events since the last id are %s", got.body)
		}
		lines.await(10*time.Minute, `{"key":"abrief","status":404`)

		// A feed is counted when it starts, and is not a request in flight.
		plain.cancel()
		escaped.cancel()
		time.Sleep(time.Second)
		for _, line := range []string{
			"cartwheel_changes_watchers 1", `cartwheel_requests_total{code="200",op="changes"} 3`, "cartwheel_requests_in_flight 0",
			`cartwheel_request_seconds_bucket{op="changes",le="1.6384"} 3`,
		} {
			if !a.hasMetric(line) {
				t.Errorf("the metrics lack %s", line)
			}
		}

		a.want(204, "PUT", "/types/sets/props", `{"props":{"datatype":"set","changes":"1h"}}`, asProps...)
		set := b.openFeed("GET", "/types/sets/buckets/b/changes?values=true")
		for _, element := range []string{"x", "y"} {
			a.want(204, "POST", "/types/sets/buckets/b/datatypes/k", `{"add":"`+element+`"}`, asProps...)
		}
		set.await(time.Second, `{"key":"k","status":200,`, `"type":"set","value":["x","y"]}`)

		a.want(204, "PUT", "/types/locks/props", `{"props":{"consistent":true}}`, asProps...)
		locks := b.openFeed("POST", "/types/locks/buckets/b/changes?values=true")
		version := a.want(204, "PUT", "/types/locks/buckets/b/keys/k", "anna", asText...).header.Get(web.VersionHeader)
		locks.await(time.Second, `{"key":"k","status":200,`, `"version":"`+version+`"`, `"value":"anna"`)
		a.want(204, "DELETE", "/types/locks/buckets/b/keys/k", "")
		locks.await(time.Second, `{"key":"k","status":404`)

		a.want(204, "DELETE", "/types/locks/buckets/b/props", "")
		locks.wantEnd(time.Minute, 409, "POST /types/locks/buckets/b/changes")
		b.stop()
		events.await(time.Second, "event: end\n")
		events.wantEnd(time.Second, 503, "shutting down")
	})
}

//test:heavy
func TestChangesWithoutAMajority(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		a := nodes[0]
		const path = "/buckets/b/changes?follow=false"
		cursor := lastCursor(t, a.want(200, "POST", path, "").body)
		a.put("k", "v")
		following := a.openFeed("GET", "/buckets/b/changes")
		// The first cursor reaches the client before the node can have read the other members' logs.
		finite := a.openFeed("GET", path+"&since="+cursor)
		env.net.Partition([]string{a.networkHost()}, []string{nodes[1].networkHost(), nodes[2].networkHost()})
		finite.await(time.Minute, `"waiting":"`)
		blockedAt := time.Now()
		finite.wantEnd(31*time.Second, 503, "has been blocked for 30s")
		if waited := time.Since(blockedAt); waited < 29*time.Second {
			t.Errorf("the feed has waited only %v", waited)
		}
		following.await(time.Second, `"waiting":"`)
		a.want(503, "GET", path+"&since="+cursor, "")
		a.want(503, "GET", path, "", "Accept", "text/event-stream")
		// An EventSource that reconnects would give up after an error status.
		a.openFeed("GET", path, "Accept", "text/event-stream", "Last-Event-ID", cursor).wantEnd(time.Second, 503, "too few members")

		env.net.HealAll()
		env.await("the nodes to reconnect", func() bool { return allConnected(nodes) })
		a.put("later", "v")
		following.await(time.Minute, `{"key":"later"`)
	})
}

func TestChangesCheckTokens(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		file, as := filepath.Join(env.dir, "tokens.yaml"), map[auth.Role][]string{}
		for _, role := range []auth.Role{auth.Read, auth.Write, auth.Admin} {
			token, secret, err := auth.NewToken(role.String(), role, "b")
			must(t, err)
			must(t, auth.Add(file, token))
			as[role] = []string{"Authorization", "Bearer " + secret, "X-Forwarded-Proto", "https"}
		}
		a := env.startCluster(1, func(c *Config) { c.Tokens = file })[0]
		const path = "/buckets/b/changes"
		wantContains(t, a.want(403, "POST", path, "", as[auth.Write]...), "the admin role for this bucket")
		a.want(409, "GET", path, "", as[auth.Admin]...)
		admin := a.openFeed("POST", path, as[auth.Admin]...)
		if logs := env.logs.String(); !regexp.MustCompile(`msg=audit.*admin.*POST.*/changes.*allowed`).MatchString(logs) {
			t.Errorf("the audit log lacks the open request that has turned the feed on")
		}
		reader := a.openFeed("POST", path, as[auth.Read]...) // The feed is on, so a POST needs no more than a GET.
		must(t, auth.Remove(file, "read"))
		reader.wantEnd(filePollInterval+11*time.Second, 401, "unknown token")
		a.want(204, "PUT", "/buckets/b/keys/k", "v", withHeaders(asText, as[auth.Write]...)...)
		admin.await(time.Second, `{"key":"k"`)
	})
}

func TestStalledWatchersHoldUpNothing(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		a := env.startCluster(1)[0]
		const path = "/buckets/b/changes?values=true"
		fast := a.openFeed("POST", path)
		// The second client is served by net/http.
		stall := func() {
			a.openStalledFeed(path, "HTTP/1.1")
			a.openStalledFeed(path, "HTTP/1.0")
			time.Sleep(time.Second)
		}
		// Escaping makes this value six times as long, which is more than a connection buffers.
		value := strings.Repeat("\x00", 300<<10)
		write := func(keys ...string) {
			for _, key := range keys {
				a.put(key, value)
				var event struct{ Value string }
				must(t, json.Unmarshal([]byte(fast.await(time.Second, `{"key":"`+key+`"`)), &event))
				if event.Value != value {
					t.Errorf("the event of %s has a different value of %d bytes", key, len(event.Value))
				}
			}
		}
		stall()
		write("k1", "k2")
		if !a.hasMetric("cartwheel_changes_watchers 3") {
			t.Error("the stalled clients are not connected")
		}
		time.Sleep(web.ChunkTimeout + time.Second)
		if !a.hasMetric("cartwheel_changes_watchers 1") {
			t.Error("the stalled clients are still connected")
		}

		stall()
		write("k3")
		start := time.Now()
		if a.stop(); time.Since(start) >= shutdownTimeout/2 {
			t.Errorf("the shutdown took %v", time.Since(start))
		}
		fast.wantEnd(time.Second, 503, "shutting down")
	})
}

func TestWatchersLeaveRoomForOtherRequests(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		a := env.startCluster(1, func(c *Config) { c.Memory = memlimit.SafeTotal })[0]
		const path = "/buckets/b/changes?values=true"
		a.want(200, "POST", path+"&follow=false", "")

		// Stalled clients use up the watchers' half of the response budget. Two clients share each event, which is charged once.
		value := strings.Repeat("\x00", 1<<20-1000)
		var stalled []net.Conn
		for _, key := range numberedKeys("k", int(a.cfg.memoryBudgets().Responses/2/(2<<20))) {
			stalled = append(stalled, a.openStalledFeed(path+"&prefix="+key, "HTTP/1.1"))
			time.Sleep(100 * time.Millisecond)
			stalled = append(stalled, a.openStalledFeed(path+"&prefix="+key, "HTTP/1.1"))
			time.Sleep(100 * time.Millisecond)
			a.put(key, value)
		}
		time.Sleep(time.Second)
		if !a.hasMetric(fmt.Sprint("cartwheel_changes_watchers ", len(stalled))) {
			t.Error("a stalled client has been disconnected early")
		}
		refused := a.openFeed("GET", path+"&prefix=late")
		cursor := lastCursor(t, refused.await(time.Second, `"cursor"`))
		a.put("late", strings.Repeat("v", 100<<10))
		refused.wantEnd(time.Second, 503, "memory budget")
		a.get("k0", value)
		for _, conn := range stalled {
			must(t, conn.Close())
		}
		time.Sleep(time.Second)
		a.openFeed("GET", path+"&prefix=late&follow=false&since="+cursor).await(time.Second, `{"key":"late"`, `vvv"}`)

		time.Sleep(time.Second)
		for range a.cfg.maxWatchers() {
			a.openStalledFeed(path, "HTTP/1.1")
		}
		time.Sleep(time.Second)
		wantContains(t, a.want(503, "GET", path+"&follow=false", ""), "maximum of 384 watchers")
		a.put("k", "v")
	})
}

// An older version has stored the property changes like any unknown property.
func TestFreePropertyChangesLeavesTheFeedOff(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		a := env.startCluster(1)[0]
		older, err := props.NewTable(props.Config{Node: a.Self().UUID, Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
		must(t, err)
		change, err := props.ParseChange("default", "b", []byte(`{"props":{"unknown":"24h"}}`))
		must(t, err)
		delta, err := older.Apply(change)
		must(t, err)
		must(t, a.props.Merge(bytes.ReplaceAll(delta, []byte("unknown"), []byte("changes"))))
		shown := a.want(200, "GET", "/buckets/b/props", "")
		wantContains(t, shown, `"changes":"24h"`)
		a.want(204, "PUT", "/buckets/b/props", shown.body, asProps...)
		const path = "/buckets/b/changes?follow=false"
		a.want(409, "GET", path, "")
		a.want(200, "POST", path, "")
		a.want(200, "GET", path, "")
	})
}
