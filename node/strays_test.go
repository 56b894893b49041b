package node

// sleep-ok: every test runs in the bubble of inPlace.

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/repair/throttle"
	"cartwheel/ring"
)

// host returns the name of the node's host in the network.
func (m *machine) host() string { return m.cfg.Network.(interface{ Name() string }).Name() }

// owners returns the nodes, the first owner of a key of the bucket first.
func (p *place) owners(nodes []*machine, bucket, key string) (list []*machine) {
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

// narrow sets the n_val of an empty bucket to 1 at one node, whose links break after everybody has
// said that the bucket is empty, and before the others hear of the change.
func (p *place) narrow(nodes []*machine, at *machine, bucket string) {
	p.t.Helper()
	change, err := props.ParseChange(ring.DefaultType, bucket, []byte(`{"props":{"n_val":1}}`))
	if err != nil {
		p.t.Fatal(err)
	}
	if empty, err := at.propSync.BucketEmpty(context.Background(), ring.DefaultType, bucket); err != nil || !empty {
		p.t.Fatalf("the bucket is empty: %v, %v", empty, err)
	}
	var others []string
	for _, m := range nodes {
		if m != at {
			others = append(others, m.host())
		}
	}
	p.net.Partition([]string{at.host()}, others)
	if err := at.propSync.Apply(context.Background(), change); err != nil {
		p.t.Fatal(err)
	}
}

func (p *place) awaitWhole(nodes []*machine) {
	p.t.Helper()
	p.await("a whole cluster", func() bool {
		return together(nodes) && !slices.ContainsFunc(nodes, func(m *machine) bool { return !m.Whole() })
	})
}

// A write that was acknowledged by owners under the old n_val reaches the owner under the new one, be
// the others owners of the partition for other buckets or not. It takes no scrub, and nothing is left
// behind.
func TestWritesUnderAnOldNValReachTheOwner(t *testing.T) {
	for _, members := range []int{3, 5} {
		t.Run(fmt.Sprint("members=", members), func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(members)
				owners := p.owners(nodes, "narrow", "k")
				p.narrow(nodes, owners[0], "narrow")
				owners[1].want(http.StatusNoContent, "PUT", "/buckets/narrow/keys/k?w=2&pw=2&dw=2", "acknowledged", "Content-Type", "text/plain")
				time.Sleep(20 * time.Second) // requests and hints are through
				p.net.HealAll()
				p.await("all nodes to know the new n_val", func() bool {
					return !slices.ContainsFunc(nodes, func(m *machine) bool { return m.prop("narrow", "n_val") != 1.0 })
				})
				p.awaitWhole(nodes)
				for _, m := range nodes {
					if a := m.want(http.StatusOK, "GET", "/buckets/narrow/keys/k?r=all", ""); a.body != "acknowledged" {
						t.Errorf("%s: %v", m.cfg.Name, a)
					}
					empty, err := m.propSync.IsEmptyLocally(ring.DefaultType, "narrow")
					if want := m != owners[0]; empty != want || err != nil {
						t.Errorf("%s has nothing of the bucket: %v, %v; want %v", m.cfg.Name, empty, err, want)
					}
				}
			})
		})
	}
}

// Who has strays need not remember them: they are found and handed over after a restart as well, and stay
// until their owner is back.
func TestStraysOutliveARestart(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.owners(p.cluster(3), "narrow", "k")
		nodes[0].stop()
		nodes[1].want(http.StatusNoContent, "PUT", "/buckets/narrow/keys/k?w=2&pw=2", "kept", "Content-Type", "text/plain")
		change, err := props.ParseChange(ring.DefaultType, "narrow", []byte(`{"props":{"n_val":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		if err := nodes[1].propSync.Apply(context.Background(), change); err != nil {
			t.Fatal(err)
		}
		for i := 1; i < 3; i++ {
			nodes[i].stop()
			p.restart(nodes, i)
		}
		p.await("the strays to be found", func() bool {
			return nodes[1].Repair().Strays.Records == 1 && nodes[2].Repair().Strays.Records == 1 && nodes[1].Repair().Strays.Waiting != ""
		})
		time.Sleep(time.Minute)
		if r := nodes[1].Repair(); r.Strays.Records != 1 || nodes[1].Whole() {
			t.Errorf("while the owner is away: %+v, whole: %v", r, nodes[1].Whole())
		}
		p.restart(nodes, 0)
		p.awaitWhole(nodes)
		for _, m := range nodes {
			if a := m.want(http.StatusOK, "GET", "/buckets/narrow/keys/k", ""); a.body != "kept" {
				t.Errorf("%s: %v", m.cfg.Name, a)
			}
		}
	})
}

// After an n_val has changed under a record, only a scan finds the stray. Until then nobody knows that nothing is left.
func TestUncountedStraysAreNotWell(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		slow := func(c *Config) { c.Pace = throttle.Config{Floor: 1, Ceiling: 1} }
		nodes := p.owners(p.cluster(3, slow), "b", "k")
		nodes[0].setProps(http.StatusNoContent, "other", `{"n_val":1}`)
		p.awaitWhole(nodes)
		// Each partition that is scanned has to wait for the throttle.
		for _, key := range keysOf("k", 200) {
			p.store(ring.Key{Bucket: "full", Key: key}, written(1, 10, false), nodes...)
		}
		p.store(ring.Key{Bucket: "b", Key: "k"}, written(1, 10, false), nodes[1:]...)
		for _, m := range nodes[1:] {
			must(t, m.repair.throttle.Wait(context.Background(), 256))
		}
		change, err := props.ParseChange(ring.DefaultType, "b", []byte(`{"props":{"n_val":1}}`))
		must(t, err)
		must(t, nodes[0].propSync.Apply(context.Background(), change))
		p.await("the owner to have the key", func() bool {
			v := nodes[1].monitor.Health(context.Background())
			lacks := p.lacking(nodes[0], []string{"k"}) > 0
			if lacks && v.State == health.Well {
				t.Fatalf("the owner lacks the key, and %s", v.Text)
			}
			return !lacks
		})
	})
}
