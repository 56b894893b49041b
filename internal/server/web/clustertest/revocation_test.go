// Package clustertest tests the router with complete nodes.
package clustertest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/server/auth"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// The real handlers must stop their work, and give the reason where their format allows that.
func TestStreamsReportARemovedToken(t *testing.T) {
	streams := []struct{ method, path, body, ending string }{
		{"POST", "/v1/buckets/b/changes?since=all&values=true", "", "unknown token"},
		{"GET", "/v1/buckets/b/keys?keys=stream&values=true", "", "unknown token"},
		{"GET", "/v1/buckets/b/keys?values=true", "", "unknown token"},
		{"GET", "/riak/b?keys=stream", "", "unknown token"},
		{"GET", "/v1/buckets/b/index/$key/0/z?stream=true", "", "unknown token"},
		{"GET", "/buckets/b/index/$key/0/z", "", "unknown token"},
		{"POST", "/v1/buckets/b/batch", strings.Repeat(`{"op":"get","key":"k"}`+"\n", 100), "}\n"},
		{"DELETE", "/v1/buckets/b?confirm=b", "", "unknown token"},
	}

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, func(cfg *node.Config) { cfg.Partitions = 2 })[0]
		value := strings.Repeat("v", 20<<10)
		m.Put("k", value)
		for i := range 100 {
			m.Put(fmt.Sprintf("%04000d", i), value)
		}
		time.Sleep(time.Second) // The cutoff of the drop must be later than the writes.
		nodetest.PauseRepair([]*nodetest.Node{m}, true)

		cfg := m.Config
		cfg.Auth = auth.Require
		cfg.Tokens = filepath.Join(env.Dir, auth.FileName)
		admin := addToken(t, cfg.Tokens, "admin")

		for i, stream := range streams {
			name := fmt.Sprint("app-", i)
			request, err := http.NewRequest(stream.method, "http://"+m.Self().HTTP+stream.path, strings.NewReader(stream.body))
			nodetest.Must(t, err)
			request.Header.Set("Authorization", addToken(t, cfg.Tokens, name))
			request.Header.Set("X-Forwarded-Proto", "https")
			nodetest.Must(t, m.Reload(cfg))

			response, err := env.HTTP.Do(request)
			nodetest.Must(t, err)
			if stream.method == "DELETE" && !strings.Contains(env.Logs.String(), `action="drop default/b"`) {
				t.Error("the running drop has no audit entry")
			}

			nodetest.Must(t, auth.Remove(cfg.Tokens, name))
			nodetest.Must(t, m.Reload(cfg))
			hang := time.AfterFunc(10*time.Second, func() { response.Body.Close() })
			body, err := io.ReadAll(response.Body)
			hang.Stop()

			wantErr := io.ErrUnexpectedEOF
			if strings.Contains(stream.path, "/changes") {
				wantErr = nil
			}
			ending := string(body[max(0, len(body)-300):])
			if err != wantErr || !strings.Contains(ending, stream.ending) || strings.Contains(string(body), "client closed") {
				t.Errorf("%s %s ends with %q and the error %v", stream.method, stream.path, ending, err)
			}
		}

		count := func() string {
			return m.Want(200, "GET", "/buckets/b/keys?keys=count", "", "Authorization", admin, "X-Forwarded-Proto", "https").Body
		}
		time.Sleep(time.Second) // The deletes in flight may finish.
		before := count()
		nodetest.PauseRepair([]*nodetest.Node{m}, false)
		time.Sleep(5 * time.Second) // A drop that was still running would now delete keys.
		if after := count(); after != before || strings.Contains(after, ":0}") {
			t.Errorf("the drop has continued from %s to %s", before, after)
		}
		if n := strings.Count(env.Logs.String(), `action="drop default/b"`); n != 1 {
			t.Errorf("the drop has %d audit entries", n)
		}
	})
}

// In HTTP/1.0, which nginx uses by default, a closed connection is the normal end of a response.
func TestRevokedBatchLooksIncompleteInHTTP10(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, func(cfg *node.Config) { cfg.Partitions = 2 })[0]
		m.Put("k", strings.Repeat("v", 20<<10))

		cfg := m.Config
		cfg.Auth = auth.Require
		cfg.Tokens = filepath.Join(env.Dir, auth.FileName)
		addToken(t, cfg.Tokens, "admin")
		app := addToken(t, cfg.Tokens, "app")
		nodetest.Must(t, m.Reload(cfg))

		conn, err := env.Net.Host("proxy").Dial(t.Context(), m.Self().HTTP)
		nodetest.Must(t, err)
		defer conn.Close()

		lines := strings.Repeat(`{"op":"get","key":"k"}`+"\n", 100)
		_, err = fmt.Fprintf(conn, "POST /v1/buckets/b/batch HTTP/1.0\r\nAuthorization: %s\r\n"+
			"X-Forwarded-Proto: https\r\nContent-Length: %d\r\n\r\n%s", app, len(lines), lines)
		nodetest.Must(t, err)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		nodetest.Must(t, err)

		nodetest.Must(t, auth.Remove(cfg.Tokens, "app"))
		nodetest.Must(t, m.Reload(cfg))
		body, err := io.ReadAll(response.Body)
		nodetest.Must(t, err)

		results := strings.Split(strings.TrimSpace(string(body)), "\n")
		last := results[len(results)-1]
		if json.Valid([]byte(last)) || !strings.Contains(last, "unknown token") {
			t.Errorf("the response ends after %d lines with %.100s", len(results), last)
		}
	})
}

// addToken adds an admin token to the file, and returns its Authorization header.
func addToken(t *testing.T, path, name string) string {
	token, secret, err := auth.NewToken(name, auth.Admin)
	nodetest.Must(t, err)
	nodetest.Must(t, auth.Add(path, token))
	return "Bearer " + secret
}
