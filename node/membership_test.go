package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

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
			time.Sleep(pause)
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
			t.Errorf("the member that left exited with %v", nodes[3].err)
		}
		nodes[3].err = nil
		w.nodes = func() []*testNode { return nodes[:3] }
		w.stopAndVerify()
		back := env.start(nodes[3].cfg)
		<-back.exited
		if !errors.Is(back.err, membership.ErrRemoved) {
			t.Errorf("restarting the member that left returned %v", back.err)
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
			t.Errorf("the replacement did not take over the ring tokens: %+v", members)
		}
		w.nodes = func() []*testNode { return nodes }
		w.stopAndVerify()
	})
}

// Two of five nodes force-remove the other three, which are lost. The two keep serving, and a new
// node can join them. A removed node that comes back does not serve.
//
//test:heavy
func TestMinorityContinuesAfterForceRemovingMajority(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(5)
		for i := range 100 {
			nodes[0].put(fmt.Sprint("k", i), "old")
		}
		var lost []string
		for _, m := range nodes[2:] {
			m.stop()
			lost = append(lost, m.self.UUID)
		}
		time.Sleep(20 * time.Second)
		if err := nodes[1].reconfigurer.Load().ForceRemoveWithoutMajority(context.Background(), lost); err != nil {
			t.Fatal(err)
		}
		env.awaitSettled(nodes[:2]...)
		back := env.start(nodes[2].cfg)
		both := append(nodes[:2:2], env.startJoiner("n6", 6))
		env.awaitSettled(both...)
		for i := range 100 {
			both[i%3].put(fmt.Sprint("n", i), "new")
			both[(i+1)%3].get(fmt.Sprint("n", i), "new")
		}
		if back.View() != nil {
			t.Error("a force-removed node serves after a restart")
		}
	})
}

// The plan estimates the bytes to transfer correctly, although the objects are not in a database
// table yet.
//
//test:heavy
func TestPlanEstimatesTransferSize(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		for i := range 200 {
			resp, err := nodes[0].request("PUT", fmt.Sprint("/buckets/b/keys/", i), strings.Repeat("v", 10*i), "Content-Type", "text/plain")
			if err != nil || resp.status != 204 {
				t.Fatal(resp, err)
			}
		}
		nodes = append(nodes, env.startJoiner("n2", 2, func(c *Config) { c.Staged = true }))
		var plan plan.Plan
		env.await("the change", func() bool {
			resp, err := nodes[0].request("POST", "/cluster/change", `{"join":["n2"]}`, "Content-Type", "application/json")
			return err == nil && resp.status == 202 && json.Unmarshal([]byte(resp.body), &plan) == nil
		})
		env.awaitSettled(nodes...)
		moved := 0.0
		for _, s := range (*apiNode)(nodes[0].Node).Samples() {
			if s.Name == "transfer_bytes_total" {
				moved = s.Value
			}
		}
		if ratio := moved / float64(plan.Bytes); !(ratio > 0.95 && ratio < 1.05) {
			t.Errorf("%.0f bytes have moved, and the plan said %d", moved, plan.Bytes)
		}
	})
}
