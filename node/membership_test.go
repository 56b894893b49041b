package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/ring"
)

// startJoiner starts a node that joins the cluster through n1.
func (env *testEnv) startJoiner(name string, host int, change ...func(*Config)) *testNode {
	cfg := env.config(name, host, 1)
	cfg.Join = []string{"10.0.0.1:7000"}
	for _, f := range change {
		f(&cfg)
	}
	return env.start(cfg)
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
					env.t.Logf("%s: version %d, stage %q, %d members, whole %v; it waits for %q", m.cfg.Name, v.Ring.Version(),
						v.Ring.Stage(), len(v.Ring.Members()), m.Whole(), m.reconfigurer.Load().Status().Waits)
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

// backgroundWriter reads and updates its keys in a loop, through each of its nodes in turn. It
// fails the test if a request fails or a read is stale.
type backgroundWriter struct {
	env   *testEnv
	nodes func() []*testNode
	stop  context.CancelFunc
	done  sync.WaitGroup
	last  map[string]string // the last acknowledged value of each key
}

func (env *testEnv) startWriter(nodes func() []*testNode) *backgroundWriter {
	ctx, stop := context.WithCancel(context.Background())
	w := &backgroundWriter{env: env, nodes: nodes, stop: stop, last: map[string]string{}}
	pause := 20 * time.Millisecond
	if os.Getenv("CARTWHEEL_E2E_LONG") != "" {
		pause /= 2
	}
	w.done.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			all := nodes()
			m, key, value := all[i%len(all)], fmt.Sprintf("k%d", i%300), fmt.Sprint("v", i)
			old, err := m.request("GET", "/buckets/b/keys/"+key, "")
			if err != nil || old.status != http.StatusOK && old.status != http.StatusNotFound || w.last[key] != "" && old.body != w.last[key] {
				env.t.Errorf("read %d of %s at %s: %v, %v; want %q", i, key, m.cfg.Name, old, err, w.last[key])
				return
			}
			resp, err := m.request("PUT", "/buckets/b/keys/"+key, value, "Content-Type", "text/plain", "X-Riak-Vclock", old.header.Get("X-Riak-Vclock"))
			if err != nil || resp.status != http.StatusNoContent {
				env.t.Errorf("write %d of %s at %s: %v, %v", i, key, m.cfg.Name, resp, err)
				return
			}
			w.last[key] = value
			time.Sleep(pause) // sleep-ok: in a bubble
		}
	})
	return w
}

// stopAndVerify stops the writer, and checks that every node returns the last acknowledged value of
// each key.
func (w *backgroundWriter) stopAndVerify() {
	w.env.t.Helper()
	w.stop()
	w.done.Wait()
	if len(w.last) < 100 {
		w.env.t.Errorf("%d keys were written: that shows little", len(w.last))
	}
	for key, value := range w.last {
		for _, m := range w.nodes() {
			m.get(key, value)
		}
	}
}

// The cluster grows from one node to three and then to five, while a client reads and writes.
//
//test:heavy
func TestGrow(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		first := nodes[0]
		w := env.startWriter(func() []*testNode { return []*testNode{first} })
		time.Sleep(5 * time.Second)
		nodes = append(nodes, env.startJoiner("n2", 2), env.startJoiner("n3", 3))
		env.awaitSettled(nodes...)
		nodes = append(nodes, env.startJoiner("n4", 4), env.startJoiner("n5", 5))
		env.awaitSettled(nodes...)
		w.nodes = func() []*testNode { return nodes }
		w.stopAndVerify()
	})
}

// A member leaves while a client writes. It transfers its data and exits, and cannot rejoin with
// its old data directory.
//
//test:heavy
func TestLeave(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(4)
		w := env.startWriter(func() []*testNode { return nodes[:3] })
		time.Sleep(5 * time.Second)
		if err := nodes[0].reconfigurer.Load().Change(context.Background(), ring.Change{Leave: []string{nodes[3].self.UUID}}); err != nil {
			t.Fatal(err)
		}
		env.awaitSettled(nodes[:3]...)
		<-nodes[3].exited
		if nodes[3].err != nil {
			t.Errorf("who has left ends with %v", nodes[3].err)
		}
		nodes[3].err = nil
		w.nodes = func() []*testNode { return nodes[:3] }
		w.stopAndVerify()
		back := env.start(nodes[3].cfg)
		<-back.exited
		if !errors.Is(back.err, membership.ErrRemoved) {
			t.Errorf("it came back: %v", back.err)
		}
		back.err = nil
	})
}

// A new node with the same name replaces a member whose disk is lost.
//
//test:heavy
func TestReplace(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(4)
		w := env.startWriter(func() []*testNode { return nodes[:2] })
		time.Sleep(5 * time.Second)
		lost := nodes[3]
		lost.stop()
		if err := os.RemoveAll(filepath.Join(env.dir, "n4")); err != nil {
			t.Fatal(err)
		}
		tokens := lost.self.UUID
		nodes[3] = env.startJoiner("n4", 4, func(c *Config) { c.Replace = "n4" })
		env.awaitSettled(nodes...)
		members := nodes[0].View().Ring.Members()
		if !slices.ContainsFunc(members, func(m ring.Member) bool { return m.Tokens == tokens && m.UUID == nodes[3].self.UUID }) {
			t.Errorf("it did not take the tokens over: %+v", members)
		}
		w.nodes = func() []*testNode { return nodes }
		w.stopAndVerify()
	})
}
