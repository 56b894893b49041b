package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/repair/recovery"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func reapsSoon(cfg *Config) { cfg.ReapAfter = time.Second }

// someRounds is more than a record needs to go where reapsSoon holds and nothing is in the way.
const someRounds = 8 * time.Second

func (m *machine) delete(keys ...string) {
	m.p.t.Helper()
	for _, key := range keys {
		m.want(http.StatusNoContent, "DELETE", "/buckets/b/keys/"+key, "")
	}
}

func (m *machine) keyOf(key string) storage.Key {
	name := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}.Name()
	return storage.Key{Partition: m.View().Ring.Partition(name), Name: name}
}

// receive stores an object as a late message would: as the node's own copy, or as a hint for a uuid.
func (m *machine) receive(key, hint string, o vclock.Object) {
	k, done := m.keyOf(key), make(chan error, 1)
	k.Hint = hint
	m.store.Merge(storage.Merge{Key: k, Object: o, Done: func(err error) { done <- err }})
	must(m.p.t, <-done)
}

// reaped waits until no node has a record of the keys.
func (p *place) reaped(nodes []*machine, keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		p.await("the end of "+key, func() bool {
			return !slices.ContainsFunc(nodes, func(m *machine) bool { return !m.copy(key).Missing() })
		})
	}
}

func (m *machine) wantRecord(key, why string) {
	m.p.t.Helper()
	if m.copy(key).Missing() {
		m.p.t.Errorf("%s has dropped %s, although %s", m.cfg.Name, key, why)
	}
}

func (m *machine) wantWait(text string) {
	m.p.t.Helper()
	if waits := m.repair.reaper.Survey(m.p.t.Context()).Waits; !strings.Contains(strings.Join(waits, "\n"), text) {
		m.p.t.Errorf("tombstones wait for %q, want %q", waits, text)
	}
}

// storedOnce returns four nodes in the order of the preference list of key k, and the value that k has.
func (p *place) storedOnce(change ...func(*Config)) (nodes []*machine, value vclock.Object) {
	all := p.cluster(4, append(change, reapsSoon)...)
	for _, i := range preference(all, ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}) {
		nodes = append(nodes, all[i])
	}
	nodes[0].put("k", "old")
	p.equal(nodes, []string{"k"})
	return nodes, nodes[0].copy("k")
}

func TestTombstonesAreCountedAndReaped(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, keys := p.cluster(3, func(cfg *Config) { cfg.ReapAfter = time.Minute }), keysOf("k", 30)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		nodes[0].putUntil(http.StatusNoContent, "session", "v", "+1s")
		nodes[0].named(http.StatusNoContent, "PUT", "/buckets/b/keys/order", "v", "once")
		began := time.Now()
		nodes[1].delete(keys[1:]...)
		nodes[1].delete("order")
		p.equal(nodes, keys)
		for i, lost := range []bool{false, true} {
			if nodes[i].stop(); lost {
				must(t, os.Remove(filepath.Join(nodes[i].cfg.DataDir, reapCountsFile)))
			}
			p.restart(nodes, i)
			p.await("the counts", func() bool { return together(nodes) && nodes[2].repair.reaper.Survey(t.Context()).Complete })
		}
		if s := nodes[2].repair.reaper.Survey(t.Context()); s.Tombstones != 30 || s.Expiring != 1 || s.Oldest.Sub(began).Abs() > time.Second {
			t.Errorf("%+v, want 30 tombstones of %v and a key that expires", s.Keys, began)
		}
		nodes[0].wantWait("younger than 1m")
		p.reaped(nodes, append(keys[1:], "session")...)
		for _, m := range nodes {
			wantIn(t, m.want(http.StatusOK, "GET", "/metrics", ""), "cartwheel_tombstones 1\n")
		}
		nodes[2].get("k0", "v")
		nodes[2].put("k1", "anew")
		nodes[0].get("k1", "anew")
		// A retry still finds what became of its write.
		nodes[0].named(http.StatusNoContent, "PUT", "/buckets/b/keys/order", "v", "once")
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/order", "")
	})
}

//test:heavy
func TestReapingWaitsForAHintHolder(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, value := p.storedOnce()
		nodes[3].repair.throttle.Hold(true, 0)
		nodes[3].receive("k", nodes[1].self.UUID, value)
		nodes[0].delete("k")
		time.Sleep(someRounds)
		nodes[0].wantWait("has undelivered hints (1)")
		nodes[3].stop()
		time.Sleep(time.Minute)
		nodes[0].wantRecord("k", "a member has an older hint")
		nodes[0].wantWait(nodes[3].cfg.Name + " is down")
		p.restart(nodes, 3)
		p.await("its return", func() bool { return together(nodes) })
		p.reaped(nodes, "k")
	})
}

func TestReapingWaitsForARequestThatStandsStill(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, value := p.storedOnce()
		request := nodes[3].repair.grace.Hold()
		nodes[0].delete("k")
		time.Sleep(someRounds)
		nodes[1].receive("k", "", value)
		request.Release()
		p.reaped(nodes, "k")
	})
}

// A late request leaves a hint after the first look. The hint is sent twice, and dropped after the first answer.
func TestReapingLooksForHintsTwice(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, value := p.storedOnce()
		request := nodes[2].repair.grace.Hold()
		nodes[0].delete("k")
		time.Sleep(3 * time.Second)
		nodes[3].receive("k", nodes[1].self.UUID, value)
		p.await("the delivery", func() bool { return nodes[3].store.Stats().HintCount == 0 })
		request.Release()
		time.Sleep(500 * time.Millisecond)
		nodes[1].receive("k", "", value)
		p.reaped(nodes, "k")
	})
}

// clocks lets a test set the clocks of nodes ahead, by their names.
type clocks map[string]*atomic.Int64

func (c clocks) attach(cfg *Config) {
	ahead := new(atomic.Int64)
	c[cfg.Name] = ahead
	cfg.Storage.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
}

func (c clocks) set(ahead time.Duration, nodes ...*machine) {
	for _, m := range nodes {
		c[m.cfg.Name].Store(int64(ahead))
	}
}

func TestReapingWaitsForTheSlowestClock(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		clocks := clocks{}
		nodes, _ := p.storedOnce(clocks.attach)
		nodes[0].delete("k")
		nodes[0].putUntil(http.StatusNoContent, "k", "v", "+1h")
		clocks.set(24*time.Hour, nodes[:3]...)
		time.Sleep(someRounds)
		nodes[3].get("k", "v")
		nodes[3].wantWait("is 24h0m0s ahead of the clock of " + nodes[3].cfg.Name)
		clocks.set(24*time.Hour, nodes[3])
		p.reaped(nodes, "k")
	})
}

func TestBucketWithTTLDropsWhileAMemberIsAway(t *testing.T) {
	for name, whileEmpty := range map[string]bool{"set while empty": true, "set later": false} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				clocks := clocks{}
				nodes := p.cluster(3, reapsSoon, clocks.attach)
				if whileEmpty {
					nodes[0].setProps(http.StatusNoContent, "b", `{"ttl":"2h"}`)
				}
				nodes[0].put("deleted", "v")
				nodes[1].setProps(http.StatusNoContent, "b", `{"ttl":"2h"}`) // the same again changes nothing
				nodes[0].put("expired", "v")
				p.equal(nodes, []string{"deleted", "expired"})
				nodes[2].stop()
				nodes[0].delete("deleted")
				clocks.set(25*time.Hour, nodes...)
				time.Sleep(someRounds)
				nodes[0].wantRecord("deleted", "its value lives by a clock that is a day behind")
				clocks.set(28*time.Hour, nodes...)
				time.Sleep(someRounds)
				if whileEmpty {
					p.reaped(nodes[:2], "deleted", "expired")
				} else {
					nodes[0].wantRecord("deleted", "the absent member has a value without an end")
				}
				p.restart(nodes, 2)
				p.await("its return", func() bool { return together(nodes) })
				p.reaped(nodes, "deleted", "expired")
			})
		})
	}
}

// snapshot copies the data directory of a node, and returns what puts a part of it back into the stopped node's.
func (p *place) snapshot(nodes []*machine, i int) (putBack func(part string)) {
	dir := nodes[i].cfg.DataDir
	nodes[i].stop()
	copyDir(p.t, dir, dir+"-then")
	p.restart(nodes, i)
	p.await("its return", func() bool { return together(nodes) })
	return func(part string) {
		must(p.t, os.RemoveAll(filepath.Join(dir, part)))
		must(p.t, os.Rename(filepath.Join(dir+"-then", part), filepath.Join(dir, part)))
	}
}

func TestOldDirectoryBringsNothingBack(t *testing.T) {
	for name, part := range map[string]string{"whole": ".", "objects": "objects"} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes, keys := p.cluster(3, reapsSoon), []string{"stays", "gone", "anew", "apart"}
				for _, key := range keys {
					nodes[0].put(key, "old")
				}
				p.equal(nodes, keys)
				putBack := p.snapshot(nodes, 2)
				nodes[0].delete(keys[1:]...)
				p.reaped(nodes, keys[1:]...)
				nodes[0].put("anew", "new")
				nodes[2].stop()
				putBack(part)
				// A whole directory cannot know its age before it meets a member, and takes a write beside the old value.
				p.net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
				p.restart(nodes, 2)
				p.await("its start", func() bool { return nodes[2].View() != nil })
				writer := map[string]*machine{".": nodes[2], "objects": nodes[0]}[part]
				writer.want(http.StatusNoContent, "PUT", "/buckets/b/keys/apart?w=1", "new", "Content-Type", "text/plain")
				p.net.HealAll()
				p.await("its return", func() bool { return together(nodes) })
				p.equal(nodes, []string{"stays", "anew", "apart"})
				for _, m := range nodes {
					m.want(http.StatusNotFound, "GET", "/buckets/b/keys/gone?r=all", "")
					m.get("stays", "old")
					m.get("anew", "new")
					m.get("apart", "new")
				}
				files, err := filepath.Glob(filepath.Join(nodes[2].cfg.DataDir, recovery.QuarantineDir, "*"))
				if got := nodes[2].Reaping().SetAside; err != nil || got != 3 || len(files) != 1 {
					t.Fatalf("%d records were set aside, in %q, %v; want 3 in one file", got, files, err)
				}
				nodes[0].put("apart", "beside")
				nodes[0].restoreFrom(files[0], backup.Options{Revive: true}, "")
				wantIn(t, nodes[1].want(http.StatusMultipleChoices, "GET", "/buckets/b/keys/apart?r=all", "", "Accept", "multipart/mixed"), "new")
				nodes[1].get("gone", "old")
				nodes[1].get("anew", "new")
			})
		})
	}
}

// After a disaster an old directory is all that is left.
//
//test:heavy
func TestOldDirectoryFillsEmptyNodes(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3, reapsSoon)
		nodes[0].put("k", "old")
		p.equal(nodes, []string{"k"})
		putBack := p.snapshot(nodes, 2)
		nodes[0].delete("k")
		p.reaped(nodes, "k")
		for _, m := range nodes {
			m.stop()
			must(t, os.RemoveAll(filepath.Join(m.cfg.DataDir, "objects")))
		}
		putBack(".")
		for i := range nodes {
			p.restart(nodes, i)
		}
		p.await("their return", func() bool { return together(nodes) })
		p.equal(nodes, []string{"k"})
		nodes[0].get("k", "old")
	})
}

// The database loses the block with a deletion, and shows the record under it again.
func TestDamageUncoversNothing(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, value := p.storedOnce()
		nodes[0].delete("k")
		p.reaped(nodes, "k")
		reading := nodes[0].repair.grace.Hold()
		nodes[0].repair.recovery.MarkReverted([]uint16{nodes[0].keyOf("k").Partition}, false)
		nodes[0].receive("k", "", value)
		nodes[0].receive("k", nodes[1].self.UUID, value)
		time.Sleep(25 * time.Second) // exchanges and deliveries are tried
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		nodes[0].put("other", "v")
		reading.Release()
		p.equal(nodes, []string{"other"})
		p.reaped(nodes, "k")
	})
}

func TestNewMemberLearnsTheReapNumbers(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, keys := p.cluster(3, reapsSoon), keysOf("k", 20)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		nodes[0].delete(keys[:10]...)
		p.reaped(nodes, keys[:10]...)
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		nodes = append(nodes, p.join("n4", 4, reapsSoon))
		p.await("the change", func() bool { return nodes[0].View().Ring.Stage() == ring.StageCopying })
		nodes[3].delete("k10")
		time.Sleep(someRounds)
		nodes[0].wantRecord("k10", "the members change")
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		p.settled(nodes...)
		p.equal(nodes, keys[11:])
		p.reaped(nodes, "k10")
		at := nodes[0].keyOf("k0").Partition
		if got, want := nodes[3].repair.reapEpochs.Number(at), nodes[0].repair.reapEpochs.Number(at); got != want || want == 0 {
			t.Errorf("it has the number %d, another member %d", got, want)
		}
	})
}

func TestDamageLeavesOtherPartitionsInService(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, _ := p.storedOnce()
		nodes[0].delete("k")
		p.reaped(nodes, "k")
		defer nodes[0].repair.grace.Hold().Release() // the sifting does not end
		nodes[0].repair.recovery.MarkReverted([]uint16{nodes[0].keyOf("k").Partition ^ 1}, false)
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?pw=all", "new", "Content-Type", "text/plain")
		nodes[0].want(http.StatusOK, "GET", "/buckets/b/keys/k?pr=all", "")
	})
}

//test:heavy
func TestSiftingEndsWhileCopyingIsPaused(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, value := p.storedOnce()
		nodes[0].delete("k")
		p.reaped(nodes, "k")
		nodes[3].repair.throttle.Hold(true, 0)
		nodes[3].receive("k", nodes[1].self.UUID, value)
		time.Sleep(someRounds) // a delivery waits with the hint
		nodes[3].repair.recovery.MarkReverted(nil, false)
		p.await("the sifting", func() bool { return nodes[3].repair.reapEpochs.Outdated() == nil })
		nodes[3].repair.throttle.Hold(false, 0)
		time.Sleep(someRounds)
		p.reaped(nodes, "k")
	})
}

func TestDroppedAndReapedBucketIsRevived(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, keys := p.cluster(3, reapsSoon), keysOf("k", 10)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		saved, _ := nodes[0].backUp("saved", "")
		nodes[1].want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", "")
		p.reaped(nodes, keys...)
		nodes[2].restoreFrom(saved, backup.Options{}, "reaped:10")
		nodes[2].restoreFrom(saved, backup.Options{Revive: true}, "revived:10")
		nodes[2].restoreFrom(saved, backup.Options{Revive: true}, "unchanged:10")
		nodes[0].get("k3", "v")
	})
}

// Clients that have waited for the cluster repeat their requests when it is back.
func TestNothingIsReapedRightAfterAStart(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(1)
		nodes[0].put("k", "v")
		nodes[0].delete("k")
		nodes[0].stop()
		time.Sleep(time.Hour)
		p.restart(nodes, 0)
		time.Sleep(4 * time.Minute)
		nodes[0].wantRecord("k", "it has just started")
		nodes[0].wantWait("was started less than 5m")
		p.reaped(nodes, "k")
	})
}
