package quorum

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
)

// changeView applies change to each view that the node's coordinator loads from now on.
func (n *testNode) changeView(change func(v *View)) {
	load := n.coordinator.view
	n.coordinator.view = func() *View {
		v := load()
		change(v)
		return v
	}
}

// interceptedLocal passes each new write to a function instead of the local store.
type interceptedLocal struct {
	Local
	mint func(Mint)
}

func (l interceptedLocal) Mint(m Mint) { l.mint(m) }

func (n *testNode) interceptMints(mint func(Mint)) {
	n.changeView(func(v *View) { v.Local = interceptedLocal{v.Local, mint} })
}

// watchMints returns the new writes that reach the stores of the nodes from now on.
func watchMints(nodes ...*testNode) chan Mint {
	mints := make(chan Mint, 16)
	for _, n := range nodes {
		n.interceptMints(func(m Mint) {
			mints <- m
			n.store.mint(m)
		})
	}
	return mints
}

// suspect makes the node's recent calls suggest that the peers are unresponsive.
func (n *testNode) suspect(peers ...*testNode) {
	n.changeView(func(v *View) {
		for _, peer := range peers {
			v.Replicas[peer.index] = replicaWithHealth{Replica: v.Replicas[peer.index], usable: true}
		}
	})
}

// interrupt makes the node behave as if it had just been paused.
func (n *testNode) interrupt() { n.coordinator.cfg.WasInterrupted = func() bool { return true } }

// delayCallsTo delays the calls from all other nodes to the slow nodes.
func (c *testCluster) delayCallsTo(delay time.Duration, slow ...*testNode) {
	for _, to := range slow {
		for _, from := range c.nodes {
			if from != to {
				from.links[to.index].delay = delay
			}
		}
	}
}

func (c *testCluster) changeRing(change func(doc *ring.Document)) {
	doc := c.ring.Document()
	change(&doc)
	c.setRing(doc)
}

func (c *testCluster) startLeaving(nodes ...*testNode) {
	c.changeRing(func(doc *ring.Document) {
		doc.Stage = ring.StageCopying
		for _, n := range nodes {
			doc.Members[n.index].Status = ring.StatusLeaving
		}
	})
}

func (c *testCluster) forceRemove(n *testNode) {
	c.changeRing(func(doc *ring.Document) { doc.Members[n.index].Dead = true })
}

// cancelAfter returns a context that is cancelled after the delay.
func cancelAfter(t *testing.T, delay time.Duration) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(delay, cancel)
	return ctx
}

// abortAfter closes the node's coordinator after the delay, without waiting for open requests.
func (n *testNode) abortAfter(delay time.Duration) {
	n.coordinator.cfg.DrainTimeout = 0
	time.AfterFunc(delay, n.coordinator.Close)
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("the error is %v, want %v", err, want)
	}
}

// wantStored checks the visible values of testKey on each of the nodes, without letting time pass.
func wantStored(t *testing.T, want string, nodes ...*testNode) {
	t.Helper()
	synctest.Wait()

	for _, n := range nodes {
		if got := joinValues(n.object(testKey)); got != want {
			t.Errorf("node %d has %q, want %q", n.index, got, want)
		}
	}
}
