package sim

import (
	"fmt"
	"maps"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// In a reaping history, records are reaped about a second after they are deleted or expire. The
// clients delete often, and move on to other keys. They never retry, because a node recognizes a
// retry only while the key's record exists.
const (
	reapAfter       = time.Millisecond
	reapingKeyCount = 20
	shortTTL        = time.Second
	// longTTL expires within a history only if the clocks are far ahead.
	longTTL = 12 * time.Hour
)

// runReapingStep writes or deletes one key in a reaping history, usually after reading it. The key
// mostly comes from a small window that moves over time, so that deleted keys are left alone long
// enough to be reaped.
func (s *kvClient) runReapingStep() {
	key := clientKey((int(time.Now().Unix()/2) + s.rng.IntN(3)) % reapingKeyCount)
	if s.rng.IntN(8) == 0 {
		key = clientKey(s.rng.IntN(reapingKeyCount))
	}
	if s.rng.IntN(4) > 0 {
		s.readKey(key)
	}
	s.writeKey(key)
}

// randomTTL returns the TTL for a new value, or 0 for no expiry. Only reaping histories use TTLs.
func (s *kvClient) randomTTL() time.Duration {
	if !s.c.plan.reaps {
		return 0
	}
	return []time.Duration{0, 0, 0, 0, shortTTL, longTTL}[s.rng.IntN(6)]
}

// reapingFaults is the table of additional faults for reaping histories.
var reapingFaults = []fault{
	{"old snapshot", 4, (*nemesis).restoreOldSnapshot, scopeDisk},
	{"data loss", 2, (*nemesis).loseData, scopeDisk},
	{"clock skew", 3, (*nemesis).skewClock, scopeProcess},
	{"freeze", 2, (*nemesis).freezeRandomNode, scopeProcess},
	{"isolate", 2, (*nemesis).isolateMachine, scopeNetwork},
	{"hint holder down", 4, (*nemesis).stopHintHolder, scopeDisk},
}

// stopHintHolder isolates a machine until a node stores hints, and then takes that node down and
// heals the links. The node stays down while the clients delete the hinted keys, and for many
// rounds of reaping after that, so its hints could resurrect those keys. It returns false if it
// took no node down.
func (x *nemesis) stopHintHolder() bool {
	if len(x.c.activeMachines()) <= x.plan.nval { // there are no fallback nodes
		return false
	}
	x.isolateMachine()
	defer x.healLinks()
	for range 8 {
		time.Sleep(500 * time.Millisecond)
		for _, i := range x.c.activeMachines() {
			if n, _ := x.c.runningNode(i); n != nil && n.View() != nil && len(n.Repair().Hints) > 0 {
				return x.claimRunning(i) && x.bounceClaimed(i, x.rng.IntN(2) == 0, 10*time.Second+x.randomDuration(20))
			}
		}
	}
	return false
}

// allowReaping gives the cluster a chance to reap tombstones between two faults. In two of three
// calls, it heals the links, without which no round of reaping would
// complete, and then injects one of reapingFaults. It sleeps for a few seconds around each step.
func (x *nemesis) allowReaping() {
	if x.rng.IntN(3) == 0 {
		return
	}
	time.Sleep(x.randomDuration(4))
	x.healLinks()
	x.c.resetUnopposedClock()
	x.c.registers.allowReaping()
	time.Sleep(x.randomDuration(4))
	x.injectFrom(reapingFaults)
	time.Sleep(x.randomDuration(6))
}

// withReapable returns the ids in found, plus the deletes and expired writes that may have been
// reaped. The checker treats those writes as present, which also accounts for the writes that they
// replaced. It does not modify found.
func (h *History) withReapable(writes []*write, found map[vclock.RequestID]bool) map[vclock.RequestID]bool {
	if !h.reaps {
		return found
	}
	found = maps.Clone(found)
	for _, w := range writes {
		if w.deleted || w.ttl > 0 && (w.ttl < longTTL || h.longTTLExpired.Load()) {
			found[w.id] = true
		}
	}
	return found
}

// checkReaped returns a message if the object should have been reaped but still exists, and
// otherwise "". An object with a future timestamp from a skewed clock is not due yet.
func (p plan) checkReaped(key ring.Key, o vclock.Object) string {
	soon := time.Now().Add(10 * time.Second)
	if !p.reaps || o.Missing() || o.Lives(soon, p.lastWriteWins) || o.LatestTime().Wall().After(soon) {
		return ""
	}
	if keepsRequestIDs(key) {
		return checkValuesFreed(key, o)
	}
	return fmt.Sprintf("key %s is deleted or expired, but was not reaped", key.Key)
}
