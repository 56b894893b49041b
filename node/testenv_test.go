package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/storage"
)

// testEnv is the environment of an integration test: an in-memory network, a directory for the
// nodes' data, and an HTTP client. It lives in a synctest bubble, so time is simulated and sleeping
// costs nothing. Create it with withTestEnv.
type testEnv struct {
	t   *testing.T
	net *memnet.Net
	// dir contains one data directory per node, named after the node.
	dir     string
	logs    *logBuffer
	http    *http.Client
	started []*testNode
}

// testNode is a running node with helpers for tests. Helpers that take only a key use the bucket
// "b".
type testNode struct {
	*Node
	env    *testEnv
	cancel context.CancelFunc
	exited chan struct{}
	err    error // the result of Run, valid once exited is closed
}

// fastTempDir is like t.TempDir, but uses shared memory if enough is free. Simulated time stops
// while a disk syncs, so a real disk would only make the tests slower.
func fastTempDir(t *testing.T) string {
	var fs syscall.Statfs_t
	if syscall.Statfs("/dev/shm", &fs) != nil || fs.Bavail*uint64(fs.Bsize) < 4<<30 {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp("/dev/shm", "cartwheel-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	return dir
}

// withTestEnv runs test in a synctest bubble. Afterwards it stops all nodes, and prints their log
// if the test has failed.
func withTestEnv(t *testing.T, test func(t *testing.T, env *testEnv)) {
	disks := fastTempDir(t) // must outlive the bubble
	synctest.Test(t, func(t *testing.T) {
		env := &testEnv{t: t, dir: disks, logs: new(logBuffer), net: memnet.New(memnet.Config{
			Link: memnet.Link{Delay: 200 * time.Microsecond},
		})}
		client := env.net.Host("10.0.9.9")
		env.http = &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return client.Dial(ctx, addr) },
		}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		defer func() {
			for _, m := range env.started {
				m.stop()
			}
			// memberlist's probes in flight outlive its shutdown until they time out.
			time.Sleep(time.Minute)
			if t.Failed() {
				t.Logf("log:\n%s", env.logs)
			}
		}()
		test(t, env)
	})
}

// config returns the configuration of a node at the address 10.0.0.host. If expect is more than 1,
// the node bootstraps a cluster with the nodes at 10.0.0.1 to 10.0.0.expect.
func (env *testEnv) config(name string, host, expect int) Config {
	addr := fmt.Sprintf("10.0.0.%d", host)
	cfg := Config{
		Name: name, DataDir: filepath.Join(env.dir, name), HTTP: addr + ":80", Peer: addr + ":7000", Insecure: true,
		Expect: expect, Partitions: 16, Network: env.net.Host(addr),
		Storage: storage.Config{MemTableBytes: 1 << 20},
		Logger:  slog.New(slog.NewTextHandler(env.logs, &slog.HandlerOptions{Level: slog.LevelInfo})),
	}
	if expect > 1 {
		for i := range expect {
			cfg.Join = append(cfg.Join, fmt.Sprintf("10.0.0.%d:7000", i+1))
		}
	}
	return cfg
}

// start creates and runs a node. It does not wait until the node is ready.
func (env *testEnv) start(cfg Config) *testNode {
	env.t.Helper()
	n, err := New(cfg)
	if err != nil {
		env.t.Fatalf("start %s: %v", cfg.Name, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &testNode{Node: n, env: env, cancel: cancel, exited: make(chan struct{})}
	go func() {
		defer close(m.exited)
		m.err = n.Run(ctx)
	}()
	env.started = append(env.started, m)
	return m
}

// startCluster starts the nodes n1, n2, and so on, and waits until they are all connected. Each
// function in change modifies the configuration of every node.
func (env *testEnv) startCluster(n int, change ...func(*Config)) []*testNode {
	env.t.Helper()
	var nodes []*testNode
	for i := range n {
		cfg := env.config(fmt.Sprintf("n%d", i+1), i+1, n)
		for _, f := range change {
			f(&cfg)
		}
		nodes = append(nodes, env.start(cfg))
	}
	env.await("the nodes to see each other", func() bool { return allConnected(nodes) })
	return nodes
}

// allConnected reports whether all nodes are ready, see all members as up, and can call each other.
func allConnected(nodes []*testNode) bool {
	for _, m := range nodes {
		if m.Ready() != nil {
			return false
		}
		for _, alive := range m.View().Alive {
			if !alive {
				return false
			}
		}
	}
	// A connection that was opened before a node joined rejects member requests until the caller
	// has learned of the join.
	for _, from := range nodes {
		for _, to := range nodes {
			if from == to {
				continue
			}
			if _, err := from.peers.CallAddr(context.Background(), to.Self().Peer, cluster.KindDocument, []byte("ring")); err != nil {
				return false
			}
		}
	}
	return true
}

// await polls ok until it returns true, and fails the test after two simulated minutes.
func (env *testEnv) await(what string, ok func() bool) {
	env.t.Helper()
	for limit := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(limit) {
			env.t.Fatalf("waited in vain for %s", what)
		}
	}
}

// stop shuts the node down gracefully, and fails the test if Run has returned an error.
func (m *testNode) stop() {
	m.env.t.Helper()
	m.cancel()
	<-m.exited
	if m.err != nil {
		m.env.t.Errorf("stop %s: %v", m.cfg.Name, m.err)
	}
	m.err = nil
}

// response is the result of an HTTP request.
type response struct {
	status int
	header http.Header
	body   string
}

func (resp response) String() string {
	return fmt.Sprintf("%d %q %v", resp.status, resp.body, resp.header)
}

// request sends an HTTP request to the node. headers alternates between names and values.
func (m *testNode) request(method, path, body string, headers ...string) (response, error) {
	req, err := http.NewRequest(method, "http://"+m.Self().HTTP+path, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := m.env.http.Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, string(b)}, err
}

// want sends a request, and fails the test unless the response has the given status.
func (m *testNode) want(status int, method, path, body string, headers ...string) response {
	m.env.t.Helper()
	resp, err := m.request(method, path, body, headers...)
	if err != nil || resp.status != status {
		m.env.t.Errorf("%s: %s %s: %v, %v; want status %d", m.cfg.Name, method, path, resp, err, status)
	}
	return resp
}

func (m *testNode) put(key, value string) {
	m.env.t.Helper()
	m.want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, value, "Content-Type", "text/plain")
}

// get reads a key, and fails the test unless it has the value want.
func (m *testNode) get(key, want string) {
	m.env.t.Helper()
	if resp := m.want(http.StatusOK, "GET", "/buckets/b/keys/"+key, ""); resp.body != want {
		m.env.t.Errorf("%s has %q under %s, want %q", m.cfg.Name, resp.body, key, want)
	}
}

func (m *testNode) setProps(status int, bucket, props string) response {
	m.env.t.Helper()
	return m.want(status, "PUT", "/buckets/"+bucket+"/props", `{"props":`+props+`}`, "Content-Type", "application/json")
}

func (m *testNode) bucketProp(bucket, name string) any {
	m.env.t.Helper()
	resp := m.want(http.StatusOK, "GET", "/buckets/"+bucket+"/props", "")
	var got struct{ Props map[string]any }
	if err := json.Unmarshal([]byte(resp.body), &got); err != nil {
		m.env.t.Error(err)
	}
	return got.Props[name]
}

// copyDir copies a data directory, like an operator who clones a disk.
func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

// logBuffer is an in-memory log that is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
