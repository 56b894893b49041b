package clustertest

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// slowDisk delays each commit of one node.
type slowDisk struct{ delay atomic.Int64 }

func (d *slowDisk) setDelay(delay time.Duration) { d.delay.Store(int64(delay)) }

func (d *slowDisk) attachTo(name string) func(*node.Config) {
	return func(cfg *node.Config) {
		if cfg.Name == name {
			cfg.Storage.Commit = func(store func() error) error {
				time.Sleep(time.Duration(d.delay.Load()))
				return store()
			}
		}
	}
}

func TestSlowClientsAndWatchersHoldNoSlot(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		m := startInOrder(env, 1, oneSlot, shortQueue, httpPath)[0]
		put(plainKey, largeValue+largeValue).with("X-Riak-Index-F_bin: t\r\n").wantSuccess(m)
		m.Want(200, "POST", "/buckets/b/changes?follow=false", "")
		defer m.OpenFeed("GET", "/buckets/b/changes").Cancel()

		var conns []*clientConn
		for _, download := range []call{
			get(plainKey), post("/buckets/b/batch", `{"op":"get","key":"k"}`),
			get("/v1/buckets/b/keys?values=true"), get("/v1" + queryPath + "?values=true"),
		} {
			conns = append(conns, connect(m).send(download))
		}
		lastBytes := map[*clientConn]string{}
		for _, upload := range []call{
			put("/buckets/c/keys/k", "1"), put("/buckets/c/keys/k", largeValue), put("/buckets/c/keys/k", "1").with(chunked),
			post("/buckets/c/batch", `{"op":"put","key":"k","value":"2"}`),
			{method: "DELETE", path: plainKey, body: "ignored"},
		} {
			time.Sleep(time.Second) // The previous request gets stuck.
			text := upload.encode()
			conn := connect(m)
			conn.writeText(text[:len(text)-1])
			lastBytes[conn] = text[len(text)-1:]
			conns = append(conns, conn)
		}

		time.Sleep(time.Second)
		wantIdle(t, m.Admission)
		for _, conn := range conns {
			conn.writeText(lastBytes[conn])
			conn.wantSuccess()
		}
		wantIdle(t, m.Admission)
	})
}

// In the following tests, more writes are in flight than a saturated node would allow.

func TestDistanceIsNoOverload(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const roundTrip = 700 * time.Millisecond
		nodes := startInOrder(env, 2)
		m := nodes[0]
		learnBaseline(m)
		env.Net.SetLink(m.Host(), nodes[1].Host(), memnet.Link{Delay: roundTrip / 2})
		env.Net.SetLink(nodes[1].Host(), m.Host(), memnet.Link{Delay: roundTrip / 2})
		time.Sleep(30 * time.Second) // The node learns the round trip.

		wantNoDelay(m, "/v1"+plainKey, 2*roundTrip) // Such a put reads first.
	})
}

func TestFrozenPeerIsNoOverload(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		learnBaseline(nodes[0])
		env.Net.Pause(nodes[2].Host())
		defer env.Net.Resume(nodes[2].Host())

		wantNoDelay(nodes[0], plainKey, 0)
	})
}

func TestOneSlowOwnerIsNoOverload(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var disk slowDisk
		nodes := env.StartCluster(3, smallStore, disk.attachTo("n3"))
		env.AwaitSettled(nodes...)
		learnBaseline(nodes[0])
		disk.setDelay(2 * time.Second)
		defer disk.setDelay(0)

		wantNoDelay(nodes[0], plainKey, 0)
	})
}

// learnBaseline shows the node how quick a write can be.
func learnBaseline(m *nodetest.Node) {
	for range 2 {
		put(plainKey, "1").wantSuccess(m)
		time.Sleep(200 * time.Millisecond) // The window ends.
	}
}

// wantNoDelay sends writes at a fixed rate, whatever their latency. Most of them need all owners, and
// may time out. Every tenth write has the default quorums, and must take about the usual time.
func wantNoDelay(m *nodetest.Node, pathPrefix string, usual time.Duration) {
	var clients sync.WaitGroup
	var delayed atomic.Int64
	for i := range 550 {
		time.Sleep(2*time.Millisecond + usual/700)
		isChecked := i%10 == 0
		path := fmt.Sprint(pathPrefix, i)
		if !isChecked {
			path += fmt.Sprint("?w=all&dw=all&timeout=", 1000+usual.Milliseconds())
		}

		clients.Go(func() {
			start := time.Now()
			status := connect(m).send(put(path, "1")).receive().Status
			if isChecked && (status != 204 || time.Since(start) > usual+150*time.Millisecond) {
				delayed.Add(1)
			}
		})
	}

	clients.Wait()
	if n := delayed.Load(); n > 0 || m.Admission.IsOverloaded() {
		m.Env.T.Errorf("%d writes have failed or were delayed: %+v", n, m.Admission.Stats())
	}
}

// Slow puts make the batch run fewer lines at once, although it is not their cause.
func TestBatchGivesWayOnlyBriefly(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var disk slowDisk
		m := startInOrder(env, 1, disk.attachTo("n1"))[0]
		learnBaseline(m)
		disk.setDelay(100 * ms)
		defer disk.setDelay(0)

		var puts sync.WaitGroup
		defer puts.Wait()
		for i := range 120 {
			puts.Go(func() {
				time.Sleep(time.Duration(i/40) * 800 * ms)
				put(fmt.Sprint(plainKey, i), "1").wantSuccess(m)
			})
		}
		env.Await("curbed batches", m.Admission.AreBatchesCurbed)

		var lines strings.Builder
		for i := range 700 {
			fmt.Fprintf(&lines, `{"op":"put","key":"k%d","value":"1"}`+"\n", i)
		}
		post("/buckets/c/batch?timeout=1500", lines.String()).wantSuccess(m)
	})
}
