package clustertest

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
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// backgroundWriter reads and updates its keys in a loop, through each of its nodes in turn. It
// fails the test if a request fails or a read is stale.
type backgroundWriter struct {
	env   *nodetest.Env
	nodes func() []*nodetest.Node
	stop  context.CancelFunc
	done  sync.WaitGroup
	last  map[string]string // the last acknowledged value of each key
}

func startWriter(env *nodetest.Env, nodes func() []*nodetest.Node) *backgroundWriter {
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
			old, err := m.Request("GET", "/buckets/b/keys/"+key, "")
			if err != nil || old.Status != http.StatusOK && old.Status != http.StatusNotFound || w.last[key] != "" && old.Body != w.last[key] {
				env.T.Errorf("read %d of %s at %s: %v, %v; want %q", i, key, m.Config.Name, old, err, w.last[key])
				return
			}
			resp, err := m.Request("PUT", "/buckets/b/keys/"+key, value, "Content-Type", "text/plain", "X-Riak-Vclock", old.Header.Get("X-Riak-Vclock"))
			if err != nil || resp.Status != http.StatusNoContent {
				env.T.Errorf("write %d of %s at %s: %v, %v", i, key, m.Config.Name, resp, err)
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
	w.env.T.Helper()
	w.stop()
	w.done.Wait()
	if len(w.last) < 100 {
		w.env.T.Errorf("%d keys were written: that shows little", len(w.last))
	}
	for key, value := range w.last {
		for _, m := range w.nodes() {
			m.Get(key, value)
		}
	}
}

// The cluster grows from one node to three and then to five, while a client reads and writes.
func TestGrow(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		first := nodes[0]
		w := startWriter(env, func() []*nodetest.Node { return []*nodetest.Node{first} })
		time.Sleep(5 * time.Second)
		nodes = append(nodes, env.StartJoiner("n2", 2), env.StartJoiner("n3", 3))
		env.AwaitSettled(nodes...)
		nodes = append(nodes, env.StartJoiner("n4", 4), env.StartJoiner("n5", 5))
		env.AwaitSettled(nodes...)
		w.nodes = func() []*nodetest.Node { return nodes }
		w.stopAndVerify()
	})
}

// A member leaves while a client writes. It transfers its data and exits, and cannot rejoin with
// its old data directory.
func TestLeave(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4)
		w := startWriter(env, func() []*nodetest.Node { return nodes[:3] })
		time.Sleep(5 * time.Second)
		if err := nodes[0].Reconfigurer.Load().Change(context.Background(), ring.Change{Leave: []string{nodes[3].Self().UUID}}); err != nil {
			t.Fatal(err)
		}
		env.AwaitSettled(nodes[:3]...)
		<-nodes[3].Exited
		if nodes[3].Err != nil {
			t.Errorf("the member that left exited with %v", nodes[3].Err)
		}
		nodes[3].Err = nil
		w.nodes = func() []*nodetest.Node { return nodes[:3] }
		w.stopAndVerify()
		back := env.Start(nodes[3].Config)
		<-back.Exited
		if !errors.Is(back.Err, membership.ErrRemoved) {
			t.Errorf("restarting the member that left returned %v", back.Err)
		}
		back.Err = nil
	})
}

// A new node with the same name replaces a member whose disk is lost.
func TestReplace(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4)
		w := startWriter(env, func() []*nodetest.Node { return nodes[:2] })
		time.Sleep(5 * time.Second)
		lost := nodes[3]
		lost.Stop()
		if err := os.RemoveAll(filepath.Join(env.Dir, "n4")); err != nil {
			t.Fatal(err)
		}
		tokens := lost.Self().UUID
		nodes[3] = env.StartJoiner("n4", 4, func(c *node.Config) { c.Replace = "n4" })
		env.AwaitSettled(nodes...)
		members := nodes[0].View().Ring.Members()
		if !slices.ContainsFunc(members, func(m ring.Member) bool { return m.Tokens == tokens && m.UUID == nodes[3].Self().UUID }) {
			t.Errorf("the replacement did not take over the ring tokens: %+v", members)
		}
		w.nodes = func() []*nodetest.Node { return nodes }
		w.stopAndVerify()
	})
}

// Two of five nodes force-remove the other three, which are lost. The two keep serving, and a new
// node can join them. A removed node that comes back does not serve.
func TestMinorityContinuesAfterForceRemovingMajority(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		for i := range 100 {
			nodes[0].Put(fmt.Sprint("k", i), "old")
		}
		var lost []string
		for _, m := range nodes[2:] {
			m.Stop()
			lost = append(lost, m.Self().UUID)
		}
		env.AwaitDown(nodes[:2], nodes[2:]...)
		if err := nodes[1].Reconfigurer.Load().ForceRemoveWithoutMajority(context.Background(), lost); err != nil {
			t.Fatal(err)
		}
		env.AwaitSettled(nodes[:2]...)
		back := env.Start(nodes[2].Config)
		both := append(nodes[:2:2], env.StartJoiner("n6", 6))
		env.AwaitSettled(both...)
		for i := range 100 {
			both[i%3].Put(fmt.Sprint("n", i), "new")
			both[(i+1)%3].Get(fmt.Sprint("n", i), "new")
		}
		if back.Ready() == nil {
			t.Error("a force-removed node serves after a restart")
		}
	})
}

// The plan estimates the bytes to transfer correctly, although the objects are not in a database
// table yet.
func TestPlanEstimatesTransferSize(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		for i := range 200 {
			resp, err := nodes[0].Request("PUT", fmt.Sprint("/buckets/b/keys/", i), strings.Repeat("v", 10*i), "Content-Type", "text/plain")
			if err != nil || resp.Status != 204 {
				t.Fatal(resp, err)
			}
		}
		nodes = append(nodes, env.StartJoiner("n2", 2, func(c *node.Config) { c.Staged = true }))
		var plan plan.Plan
		env.Await("the change", func() bool {
			resp, err := nodes[0].Request("POST", "/cluster/change", `{"join":["n2"]}`, "Content-Type", "application/json")
			return err == nil && resp.Status == 202 && json.Unmarshal([]byte(resp.Body), &plan) == nil
		})
		env.AwaitSettled(nodes...)
		moved := 0.0
		for _, s := range nodes[0].Samples() {
			if s.Name == "transfer_bytes_total" {
				moved = s.Value
			}
		}
		if ratio := moved / float64(plan.Bytes); !(ratio > 0.95 && ratio < 1.05) {
			t.Errorf("%.0f bytes have moved, and the plan said %d", moved, plan.Bytes)
		}
	})
}
