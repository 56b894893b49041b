package nodetest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/nodeparts"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/node"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Env is the environment of an integration test: an in-memory network, a directory for the
// nodes' data, and an HTTP client. It lives in a synctest bubble, so time is simulated and sleeping
// costs nothing. Create it with Run.
type Env struct {
	T   *testing.T
	Net *memnet.Net
	// Dir contains one data directory per node, named after the node.
	Dir     string
	Logs    *LogBuffer
	HTTP    *http.Client
	started []*Node
}

// fastTempDir is like t.TempDir, but uses shared memory if enough is free. Simulated time stops
// while a disk syncs, so a real disk would only make the tests slower.
func fastTempDir(t *testing.T) string {
	var fs syscall.Statfs_t
	if syscall.Statfs("/dev/shm", &fs) != nil || fs.Bavail*uint64(fs.Bsize) < 4<<30 {
		return t.TempDir()
	}
	// By the process id, "make mutate" finds the directories of a test that has crashed.
	dir, err := os.MkdirTemp("/dev/shm", fmt.Sprintf("cartwheel-%d-", os.Getpid()))
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { Must(t, os.RemoveAll(dir)) })
	return dir
}

// Run runs test in a synctest bubble. Afterwards it stops all nodes, and prints their log
// if the test has failed. The test must not call t.Parallel.
func Run(t *testing.T, test func(t *testing.T, env *Env)) {
	// One processor needs less CPU time, and the race detector still finds unsynchronized accesses.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	disks := fastTempDir(t) // must outlive the bubble
	synctest.Test(t, func(t *testing.T) {
		env := &Env{T: t, Dir: disks, Logs: new(LogBuffer), Net: memnet.New(memnet.Config{
			Link: memnet.Link{Delay: 200 * time.Microsecond},
		})}
		client := env.Net.Host("10.0.9.9")
		env.HTTP = &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return client.Dial(ctx, addr) },
		}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		defer func() {
			for _, m := range env.started {
				m.Stop()
			}
			// memberlist's probes in flight outlive its shutdown until they time out.
			time.Sleep(time.Minute)
			if t.Failed() {
				t.Logf("log:\n%s", env.Logs)
			}
		}()
		test(t, env)
	})
}

// ampleFreeBytes is the free space that a node sees by default. Measuring the real disk and checking
// a ballast file in every simulated second would take about a tenth of a test's CPU time.
const ampleFreeBytes = 16 << 30

// Config returns the configuration of a node at the address 10.0.0.host. If expect is more than 1,
// the node bootstraps a cluster with the nodes at 10.0.0.1 to 10.0.0.expect.
func (env *Env) Config(name string, host, expect int) node.Config {
	addr := fmt.Sprintf("10.0.0.%d", host)
	cfg := node.Config{
		Name: name, DataDir: filepath.Join(env.Dir, name), HTTP: addr + ":80", Peer: addr + ":7000", Insecure: true,
		Expect: expect, Partitions: 16, Network: env.Net.Host(addr),
		Storage: storage.Config{MemTableBytes: 1 << 20, FreeBytes: func() int64 { return ampleFreeBytes }},
		Logger:  slog.New(slog.NewTextHandler(env.Logs, &slog.HandlerOptions{Level: slog.LevelInfo})),
	}
	if expect > 1 {
		for i := range expect {
			cfg.Join = append(cfg.Join, fmt.Sprintf("10.0.0.%d:7000", i+1))
		}
	}
	return cfg
}

// Start creates and runs a node. It does not wait until the node is ready.
func (env *Env) Start(cfg node.Config) *Node {
	env.T.Helper()
	n, err := node.New(cfg)
	if err != nil {
		env.T.Fatalf("start %s: %v", cfg.Name, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &Node{Node: n, Parts: nodeparts.Of(n), Env: env, Config: cfg.WithDefaults(), Cancel: cancel, Exited: make(chan struct{})}
	go func() {
		defer close(m.Exited)
		m.Err = n.Run(ctx)
	}()
	env.started = append(env.started, m)
	return m
}

// StartCluster starts the nodes n1, n2, and so on, and waits until they are all connected. Each
// function in change modifies the configuration of every node.
func (env *Env) StartCluster(n int, change ...func(*node.Config)) []*Node {
	env.T.Helper()
	var nodes []*Node
	for i := range n {
		cfg := env.Config(fmt.Sprintf("n%d", i+1), i+1, n)
		for _, f := range change {
			f(&cfg)
		}
		nodes = append(nodes, env.Start(cfg))
	}
	env.Await("the nodes to see each other", func() bool { return AllConnected(nodes) })
	return nodes
}

// StartJoiner starts a node that joins the cluster through n1.
func (env *Env) StartJoiner(name string, host int, change ...func(*node.Config)) *Node {
	cfg := env.Config(name, host, 1)
	cfg.Join = []string{"10.0.0.1:7000"}
	for _, f := range change {
		f(&cfg)
	}
	return env.Start(cfg)
}

// Restart starts the stopped node nodes[i] again with the same configuration, and stores the new
// node in nodes[i].
func (env *Env) Restart(nodes []*Node, i int) {
	env.T.Helper()
	cfg := nodes[i].Config
	cfg.Network = env.Net.Host(strings.TrimSuffix(cfg.Peer, ":7000"))
	env.started = slices.DeleteFunc(env.started, func(m *Node) bool { return m == nodes[i] })
	nodes[i] = env.Start(cfg)
}

// RealDisk is a configuration option with which a node measures its disk and keeps a ballast file.
func RealDisk(c *node.Config) { c.Storage.FreeBytes = nil }

// TwoPartitions is a configuration option for a ring of two partitions.
func TwoPartitions(c *node.Config) { c.Partitions = 2 }

// FastReaping is a configuration option that reaps tombstones after one second.
func FastReaping(cfg *node.Config) { cfg.ReapAfter = time.Second }

// ReapWait is long enough for a record to be reaped with FastReaping, unless something blocks
// reaping.
const ReapWait = 8 * time.Second

// StartWithOneKey starts four nodes with FastReaping, and writes the key "k". It returns the nodes
// in the order of the key's preference list, and the stored object.
func (env *Env) StartWithOneKey(change ...func(*node.Config)) (nodes []*Node, value vclock.Object) {
	nodes = env.InPreferenceOrder(env.StartCluster(4, append(change, FastReaping)...), "b", "k")
	nodes[0].Put("k", "old")
	env.AwaitReplicasEqual(nodes, []string{"k"})
	return nodes, nodes[0].LocalObject("k")
}

// StartWithTwoOwnersDown starts five nodes with one partition, calls prepare, and stops two of the three owners.
// It returns the nodes in the order of the preference list.
func (env *Env) StartWithTwoOwnersDown(prepare func(nodes []*Node)) []*Node {
	nodes := env.InPreferenceOrder(env.StartCluster(5, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
	prepare(nodes)
	nodes[1].Stop()
	nodes[2].Stop()
	env.AwaitDown([]*Node{nodes[0], nodes[3], nodes[4]}, nodes[1], nodes[2])
	return nodes
}

// LogBuffer is an in-memory log that is safe for concurrent use.
type LogBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *LogBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *LogBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
