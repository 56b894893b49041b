package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/listing"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// unrepaired keeps copies as different as they are: an exchange repairs what differs after a pause.
func unrepaired(cfg *Config) { cfg.AntiEntropy.Pause = time.Hour }

// gap lets the third node miss writes of 60 keys and deletions of 20 others, and returns what is left. Only the first node,
// which coordinated them, knows.
func (p *place) gap(nodes []*machine) (keys []string) {
	p.t.Helper()
	old := keysOf("old", 20)
	for _, k := range old {
		nodes[0].put(k, "v")
	}
	p.await("all to have the old keys", func() bool {
		return p.lacking(nodes[0], old)+p.lacking(nodes[1], old)+p.lacking(nodes[2], old) == 0
	})
	nodes[2].stop()
	p.await("it to be seen gone", func() bool { return !nodes[0].View().Alive[nodes[0].index(nodes[2])] })
	keys = keysOf("k", 60)
	slices.Sort(keys)
	for _, k := range keys {
		nodes[0].put(k, "v")
	}
	for _, k := range old {
		nodes[0].want(http.StatusNoContent, "DELETE", "/buckets/b/keys/"+k, "")
	}
	return keys
}

// wantAll lists in every way through the nodes.
func (p *place) wantAll(keys []string, nodes ...*machine) {
	p.t.Helper()
	for _, m := range nodes {
		for _, q := range bothWays {
			m.wantList(q, keys)
		}
		m.wantList(listing.Query{}, []string{"b"})
		if n, err := m.lists.Count(context.Background(), bothWays[0]); err != nil || n != int64(len(keys)) {
			p.t.Errorf("%s counts %d, %v; want %d", m.cfg.Name, n, err, len(keys))
		}
	}
}

// One node after the other is restarted, and with them goes what each knew of writes that another one lacks. At every
// moment a list has all keys, and none that was deleted, however long repair takes.
func TestListsThroughARollingRestart(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3, unrepaired)
		keys := p.gap(nodes)
		p.restart(nodes, 2)
		p.await("it to serve", func() bool { return nodes[2].Ready() == nil })
		for _, i := range []int{0, 1} {
			p.await("all to be back", func() bool { return together(nodes) })
			p.wantAll(keys, nodes...)
			nodes[i].stop()
			p.wantAll(keys, nodes[1-i], nodes[2])
			p.restart(nodes, i)
			p.await("it to serve", func() bool { return nodes[i].Ready() == nil })
			p.wantAll(keys, nodes[1-i], nodes[2])
		}
		p.await("all to be back", func() bool { return together(nodes) })
		p.wantAll(keys, nodes...)
		if p.lacking(nodes[2], keys) != len(keys) {
			t.Error("it was repaired: the test proves nothing")
		}
		for _, m := range nodes {
			if m.Whole() {
				t.Errorf("%s says that nothing is left to repair", m.cfg.Name)
			}
		}
	})
}

// Who knows what another node lacks says nothing for a while. The others have it all between them; one alone has not, and
// says so.
func TestListsWhileWhoKnowsIsSilent(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3, unrepaired)
		keys := p.gap(nodes)
		p.net.Pause(host(nodes[0]))
		p.restart(nodes, 2)
		p.await("it to be back", func() bool { return nodes[2].Ready() == nil && nodes[1].View().Alive[nodes[1].index(nodes[2])] })
		for range 8 {
			p.wantAll(keys, nodes[1])
			time.Sleep(time.Second) // sleep-ok: inPlace runs it in a bubble
		}
		p.net.Pause(host(nodes[1]))
		for _, q := range append(bothWays, listing.Query{}) {
			got, err := nodes[2].list(q, nil)
			if lack, ok := errors.AsType[*listing.IncompleteError](err); !ok || len(lack.Partitions) != 16 || len(got) > 0 ||
				!strings.Contains(err.Error(), "member n1 ") || !strings.Contains(err.Error(), "member n2 ") {
				t.Errorf("%+v: %d names, %v", q, len(got), err)
			}
		}
		p.net.Resume(host(nodes[0]))
		p.net.Resume(host(nodes[1]))
		p.await("all to be back", func() bool { return together(nodes) })
		p.wantAll(keys, nodes...)
	})
}

// Whatever the owners have of a key, older, newer, concurrent or nothing, a list shows it if a read that asks all of them
// finds a value, also in a bucket where the last write wins.
func TestListsShowWhatReadsFind(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3, unrepaired)
		nodes[0].setProps(http.StatusNoContent, "last", `{"allow_mult":false}`)
		rnd := rand.New(rand.NewPCG(1, 1))
		write := func(r vclock.Record, run uint64) vclock.Record {
			w := vclock.Write{Time: vclock.Time(1 + rnd.IntN(1000)), Deleted: rnd.IntN(2) == 0, ContentType: "text/plain", TakeLocal: true}
			if !w.Deleted {
				w.Value = []byte("v")
			}
			return r.Put(w, vclock.NewActors(run))
		}
		buckets := []string{"b", "last"}
		keys := keysOf("k", 120)
		for i, key := range keys {
			run := uint64(10 * (i + 1))
			first := write(vclock.Record{}, run)
			next, other := write(first, run+1), write(vclock.Record{}, run+2)
			both, _ := vclock.Merge(next.Object, other.Object)
			copies := []vclock.Object{{}, first.Object, next.Object, other.Object, both}
			for _, bucket := range buckets {
				for _, m := range nodes {
					if o := copies[rnd.IntN(len(copies))]; !o.Missing() {
						p.store(ring.Key{Bucket: bucket, Key: key}, o, m)
					}
				}
			}
		}
		listed := map[string][]string{}
		for _, bucket := range buckets {
			for _, sorted := range []bool{false, true} {
				got, err := nodes[0].list(listing.Query{Bucket: bucket, Sorted: sorted}, nil)
				if err != nil || sorted && !slices.Equal(got, listed[bucket]) {
					t.Errorf("%s: sorted=%v: %d names, %v; before %d", bucket, sorted, len(got), err, len(listed[bucket]))
				}
				listed[bucket] = got
			}
		}
		for _, bucket := range buckets {
			hidden := 0
			for _, key := range keys { // after the lists, as reads repair
				a, err := nodes[0].ask("GET", "/buckets/"+bucket+"/keys/"+key+"?r=3&pr=3", "")
				if err != nil {
					t.Fatal(err)
				}
				found := a.status != http.StatusNotFound
				if !found {
					hidden++
				}
				if found != slices.Contains(listed[bucket], key) {
					t.Errorf("%s/%s: listed %v, and a read is %v", bucket, key, !found, a)
				}
			}
			if hidden < 10 || hidden > 110 {
				t.Errorf("%s: %d of %d keys are not there: the test proves little", bucket, hidden, len(keys))
			}
		}
	})
}
