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

// join starts a node with an empty directory that knows one member.
func (p *place) join(name string, host int, change ...func(*Config)) *machine {
	cfg := p.config(name, host, 1)
	cfg.Join = []string{"10.0.0.1:7000"}
	for _, f := range change {
		f(&cfg)
	}
	return p.start(cfg)
}

// settled waits until the ring has just these members, and nothing is left to do.
func (p *place) settled(nodes ...*machine) {
	p.t.Helper()
	begin := time.Now()
	p.await(fmt.Sprintf("a ring of %d", len(nodes)), func() bool {
		if time.Since(begin) > 100*time.Second {
			for _, m := range nodes {
				if v := m.View(); v != nil {
					p.t.Logf("%s: version %d, stage %q, %d members, whole %v; it waits for %q", m.cfg.Name, v.Ring.Version(),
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
		return together(nodes)
	})
	p.t.Logf("a ring of %d after %v", len(nodes), time.Since(begin))
}

// writer writes numbered values under its own keys, through whichever nodes are there, until it is stopped. Every write
// has to succeed.
type writer struct {
	p     *place
	nodes func() []*machine
	stop  context.CancelFunc
	done  sync.WaitGroup
	last  map[string]string // what was acknowledged
}

func (p *place) write(nodes func() []*machine) *writer {
	ctx, stop := context.WithCancel(context.Background())
	w := &writer{p: p, nodes: nodes, stop: stop, last: map[string]string{}}
	pause := 20 * time.Millisecond
	if os.Getenv("CARTWHEEL_E2E_LONG") != "" {
		pause /= 2
	}
	w.done.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			all := nodes()
			m, key, value := all[i%len(all)], fmt.Sprintf("k%d", i%300), fmt.Sprint("v", i)
			old, err := m.ask("GET", "/buckets/b/keys/"+key, "")
			if err != nil || old.status != http.StatusOK && old.status != http.StatusNotFound || w.last[key] != "" && old.body != w.last[key] {
				p.t.Errorf("read %d of %s at %s: %v, %v; want %q", i, key, m.cfg.Name, old, err, w.last[key])
				return
			}
			a, err := m.ask("PUT", "/buckets/b/keys/"+key, value, "Content-Type", "text/plain", "X-Riak-Vclock", old.header.Get("X-Riak-Vclock"))
			if err != nil || a.status != http.StatusNoContent {
				p.t.Errorf("write %d of %s at %s: %v, %v", i, key, m.cfg.Name, a, err)
				return
			}
			w.last[key] = value
			time.Sleep(pause) // sleep-ok: in a bubble
		}
	})
	return w
}

// end stops the writer and compares what every node answers with what was acknowledged.
func (w *writer) end() {
	w.p.t.Helper()
	w.stop()
	w.done.Wait()
	if len(w.last) < 100 {
		w.p.t.Errorf("%d keys were written: that shows little", len(w.last))
	}
	for key, value := range w.last {
		for _, m := range w.nodes() {
			m.get(key, value)
		}
	}
}

// One node becomes three, and three become five, under a client that reads what it writes.
//
//test:heavy
func TestGrow(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(1)
		first := nodes[0]
		w := p.write(func() []*machine { return []*machine{first} })
		time.Sleep(5 * time.Second)
		nodes = append(nodes, p.join("n2", 2), p.join("n3", 3))
		p.settled(nodes...)
		nodes = append(nodes, p.join("n4", 4), p.join("n5", 5))
		p.settled(nodes...)
		w.nodes = func() []*machine { return nodes }
		w.end()
	})
}

// A member leaves while clients write, gives away what it has, and ends. Its directory is of no use any more.
//
//test:heavy
func TestLeave(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(4)
		w := p.write(func() []*machine { return nodes[:3] })
		time.Sleep(5 * time.Second)
		if err := nodes[0].reconfigurer.Load().Change(context.Background(), ring.Change{Leave: []string{nodes[3].self.UUID}}); err != nil {
			t.Fatal(err)
		}
		p.settled(nodes[:3]...)
		<-nodes[3].ended
		if nodes[3].err != nil {
			t.Errorf("who has left ends with %v", nodes[3].err)
		}
		nodes[3].err = nil
		w.nodes = func() []*machine { return nodes[:3] }
		w.end()
		back := p.start(nodes[3].cfg)
		<-back.ended
		if !errors.Is(back.err, membership.ErrRemoved) {
			t.Errorf("it came back: %v", back.err)
		}
		back.err = nil
	})
}

// A member whose disk is lost is replaced by a new one under its name.
//
//test:heavy
func TestReplace(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(4)
		w := p.write(func() []*machine { return nodes[:2] })
		time.Sleep(5 * time.Second)
		lost := nodes[3]
		lost.stop()
		if err := os.RemoveAll(filepath.Join(p.disks, "n4")); err != nil {
			t.Fatal(err)
		}
		tokens := lost.self.UUID
		nodes[3] = p.join("n4", 4, func(c *Config) { c.Replace = "n4" })
		p.settled(nodes...)
		members := nodes[0].View().Ring.Members()
		if !slices.ContainsFunc(members, func(m ring.Member) bool { return m.Tokens == tokens && m.UUID == nodes[3].self.UUID }) {
			t.Errorf("it did not take the tokens over: %+v", members)
		}
		w.nodes = func() []*machine { return nodes }
		w.end()
	})
}
