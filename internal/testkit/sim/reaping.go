package sim

import (
	"fmt"
	"maps"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// In a history that reaps, records go a second after their end. Its clients delete much and move on to other keys. They
// repeat nothing: a retry is known only as long as its record stays.
const (
	reapAfter  = time.Millisecond
	mortalKeys = 20
	// longLife ends within a history only by a clock that is far ahead.
	longLife = 12 * time.Hour
)

// live is one turn of a client in such a history.
func (s *session) live() {
	key := keyOf((int(time.Now().Unix()/2) + s.rng.IntN(3)) % mortalKeys)
	if s.rng.IntN(8) == 0 {
		key = keyOf(s.rng.IntN(mortalKeys))
	}
	if s.rng.IntN(4) > 0 {
		s.read(key)
	}
	s.write(key)
}

// lifetime draws how long a value lives, 0 for ever.
func (s *session) lifetime() time.Duration {
	if !s.c.plan.reaps {
		return 0
	}
	return []time.Duration{0, 0, 0, 0, time.Second, longLife}[s.rng.IntN(6)]
}

// againstReaping are the faults that such a history has more often.
var againstReaping = []fault{
	{"old copy", 4, (*nemesis).restoreCopy, disks},
	{"data loss", 2, (*nemesis).loseData, disks},
	{"clock", 3, (*nemesis).setClock, machines},
	{"standstill", 2, (*nemesis).freeze, machines},
	{"isolate", 2, (*nemesis).isolate, links},
	{"hint holder away", 4, (*nemesis).stopHintHolder, disks},
}

// stopHintHolder isolates a machine until another one keeps hints, and takes that one down. It stays away while the clients
// delete what it holds, and for many rounds of reaping after that.
func (x *nemesis) stopHintHolder() bool {
	if len(x.c.up()) <= x.plan.nval { // nobody can stand in
		return false
	}
	x.isolate()
	defer x.heal()
	for range 8 {
		time.Sleep(500 * time.Millisecond)
		for _, i := range x.c.up() {
			if n, _ := x.c.running(i); n != nil && n.View() != nil && len(n.Repair().Hints) > 0 {
				return x.claim(i) && x.bounceClaimed(i, x.rng.IntN(2) == 0, 10*time.Second+x.seconds(20))
			}
		}
	}
	return false
}

// allowReaping follows a fault. Often it mends everything for a while, or no round would ever end.
func (x *nemesis) allowReaping() {
	if x.rng.IntN(3) == 0 {
		return
	}
	time.Sleep(x.seconds(4))
	x.heal()
	x.c.setClocksRight()
	time.Sleep(x.seconds(4))
	x.draw(againstReaping)
	time.Sleep(x.seconds(6))
}

func (c *Cluster) setClocksRight() {
	for _, m := range c.machines {
		m.clock.offset.Store(0)
	}
}

// watchClocks notes when the clocks of all members of some node's ring are so far ahead that long lives have ended.
func (c *Cluster) watchClocks(h *History, stop <-chan struct{}) {
	for {
		ahead := map[string]bool{}
		for _, m := range c.machines {
			ahead[m.name] = time.Duration(m.clock.offset.Load()) > longLife-time.Hour
		}
		for i := range c.machines {
			if n, _ := c.running(i); n != nil && n.View() != nil {
				all := true
				for _, m := range n.View().Ring.Members() {
					all = all && ahead[m.Name]
				}
				if all {
					h.aged.Store(true)
				}
			}
		}
		select {
		case <-stop:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// orReaped returns found with the writes that may have been reaped, together with all that they had replaced.
func (h *History) orReaped(writes []*write, found map[vclock.RequestID]bool) map[vclock.RequestID]bool {
	if !h.reaps {
		return found
	}
	found = maps.Clone(found)
	for _, w := range writes {
		if w.deleted || w.life > 0 && (w.life < longLife || h.aged.Load()) {
			found[w.id] = true
		}
	}
	return found
}

// unreaped returns a complaint if the object is still to be reaped. One that a clock ahead has stamped is not due yet.
func (p plan) unreaped(key ring.Key, o vclock.Object) string {
	soon := time.Now().Add(10 * time.Second)
	if !p.reaps || o.Missing() || o.Lives(soon, p.lossy) || o.LatestTime().Wall().After(soon) {
		return ""
	}
	return fmt.Sprintf("key %s has ended and is not reaped", key.Key)
}
