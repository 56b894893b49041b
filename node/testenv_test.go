package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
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
			env.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startJoiner starts a node that joins the cluster through n1.
func (env *testEnv) startJoiner(name string, host int, change ...func(*Config)) *testNode {
	cfg := env.config(name, host, 1)
	cfg.Join = []string{"10.0.0.1:7000"}
	for _, f := range change {
		f(&cfg)
	}
	return env.start(cfg)
}

// restart starts the stopped node nodes[i] again with the same configuration, and stores the new
// node in nodes[i].
func (env *testEnv) restart(nodes []*testNode, i int) {
	env.t.Helper()
	cfg := nodes[i].cfg
	cfg.Network = env.net.Host(strings.TrimSuffix(cfg.Peer, ":7000"))
	for j, m := range env.started {
		if m == nodes[i] {
			env.started = append(env.started[:j:j], env.started[j+1:]...)
			break
		}
	}
	nodes[i] = env.start(cfg)
}

// restartNodes stops the nodes in which, starts them again, and waits until all nodes are
// connected.
func restartNodes(all []*testNode, which ...*testNode) {
	env := all[0].env
	for _, m := range which {
		m.stop()
	}
	for i, m := range all {
		if slices.Contains(which, m) {
			all[i] = env.start(m.cfg)
		}
	}
	env.await("the nodes to reconnect", func() bool { return allConnected(all) })
}

// awaitSettled waits until the nodes are the only members, no membership change is in progress, and
// all nodes are in sync.
func (env *testEnv) awaitSettled(nodes ...*testNode) {
	env.t.Helper()
	start := time.Now()
	env.await(fmt.Sprintf("a ring of %d", len(nodes)), func() bool {
		if time.Since(start) > 100*time.Second {
			for _, m := range nodes {
				if v := m.View(); v != nil {
					env.t.Logf("%s: version %d, stage %q, %d members, in sync: %v, waiting for %q", m.cfg.Name, v.Ring.Version(),
						v.Ring.Stage(), len(v.Ring.Members()), m.Whole(), m.reconfigurer.Load().Status().WaitReason)
				}
			}
		}
		for _, m := range nodes {
			v := m.View()
			if v == nil || !v.Ring.Settled() || len(v.Ring.Members()) != len(nodes) || !m.Whole() {
				return false
			}
		}
		return allConnected(nodes)
	})
	env.t.Logf("a ring of %d after %v", len(nodes), time.Since(start))
}

// awaitInSync waits until all nodes are connected and have nothing left to repair.
func (env *testEnv) awaitInSync(nodes []*testNode) {
	env.t.Helper()
	env.await("all nodes to be in sync", func() bool {
		return allConnected(nodes) && !slices.ContainsFunc(nodes, func(m *testNode) bool { return !m.Whole() })
	})
}

// awaitReplicasEqual waits until all owners have the same replica of each key, and all nodes are in
// sync. It reads the stores directly, so it triggers no read repair.
func (env *testEnv) awaitReplicasEqual(nodes []*testNode, keys []string) {
	env.t.Helper()
	var state string
	defer func() {
		if env.t.Failed() {
			env.t.Logf("last seen: %s", state)
		}
	}()
	env.await("equal replicas", func() bool {
		for _, key := range keys {
			var first *testNode
			for _, m := range nodes {
				switch {
				case !m.owns(key):
				case m.localObject(key).Missing():
					state = m.cfg.Name + " lacks " + key
					return false
				case first == nil:
					first = m
				case !m.localObject(key).Equal(first.localObject(key)):
					state = m.cfg.Name + " differs from " + first.cfg.Name + " at " + key
					return false
				}
			}
		}
		return true
	})
	env.await("nothing left to repair", func() bool {
		for _, m := range nodes {
			if !m.Whole() {
				state = fmt.Sprintf("%s: %+v", m.cfg.Name, m.Repair())
				return false
			}
		}
		return true
	})
}

// inPreferenceOrder returns the nodes in the order of the key's preference list.
func (env *testEnv) inPreferenceOrder(nodes []*testNode, bucket, key string) (list []*testNode) {
	v := nodes[0].View()
	for _, i := range v.Ring.Preference(v.Ring.Partition(ring.Key{Type: ring.DefaultType, Bucket: bucket, Key: key}.Name())) {
		for _, m := range nodes {
			if m.self.UUID == v.Ring.Members()[i].UUID {
				list = append(list, m)
			}
		}
	}
	return list
}

// preferenceIndices returns the indices into nodes in the order of the key's preference list.
func preferenceIndices(nodes []*testNode, k ring.Key) (order []int) {
	v := nodes[0].View()
	for _, member := range v.Ring.Preference(v.Ring.Partition(k.Name())) {
		order = append(order, slices.IndexFunc(nodes, func(m *testNode) bool { return m.Self().UUID == v.Ring.Members()[member].UUID }))
	}
	return order
}

// storeObject merges an object directly into the stores of the nodes, bypassing the coordinator.
func (env *testEnv) storeObject(k ring.Key, o vclock.Object, nodes ...*testNode) {
	env.t.Helper()
	for _, m := range nodes {
		done := make(chan error, 1)
		name := k.Name()
		m.Node.store.Merge(storage.Merge{
			Key: storage.Key{Partition: m.View().Ring.Partition(name), Name: name}, Object: o, Done: func(err error) { done <- err },
		})
		if err := <-done; err != nil {
			env.t.Fatal(err)
		}
	}
}

// countMissing returns how many of the keys of bucket b are not in the node's store.
func (env *testEnv) countMissing(m *testNode, keys []string) (n int) {
	v := m.View()
	if v == nil {
		return len(keys)
	}
	for _, k := range keys {
		name := ring.Key{Bucket: "b", Key: k}.Name()
		if o, err := m.Node.store.Get(storage.Key{Partition: v.Ring.Partition(name), Name: name}); err != nil || o.Missing() {
			n++
		}
	}
	return n
}

// newObject returns an object with a single write or tombstone, whose dot is from the given
// incarnation.
func newObject(incarnation uint64, at vclock.Time, deleted bool) vclock.Object {
	w := vclock.Write{Time: at, Deleted: deleted, ContentType: "text/plain"}
	if !deleted {
		w.Value = []byte("v")
	}
	return vclock.Record{}.Put(w, vclock.NewActors(incarnation)).Object
}

func numberedKeys(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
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

func wantErrorWith(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}
