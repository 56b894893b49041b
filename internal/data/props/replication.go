package props

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"

	"cartwheel/ring"
)

// A stored n_val identifies the owners of a bucket's keys, and the ring decides how many replicas it stands for (see
// ring.Replication). Clients and backups see only numbers of replicas. This file translates in both directions.

// Replicas returns the number of replicas of each object, which is the number in each zone if p.PerZone is set.
func (p Properties) Replicas() int { return cmp.Or(p.replicas, p.NVal) }

// countOf returns the number of replicas that a stored n_val stands for.
func (s *Set) countOf(nVal int) int {
	return cmp.Or(s.replication, ring.Replication{N: s.defaults.NVal}).Count(nVal, s.defaults.NVal)
}

// applyReplication sets the fields of p that come from the cluster's N.
func (s *Set) applyReplication(p *Properties) {
	if count := s.countOf(p.NVal); count != p.NVal {
		p.replicas = count
	}
	p.PerZone = s.replication.PerZone
	p.WasPerZone = s.wasPerZone
}

// WithReplication returns the properties as they are when the cluster's N is r.
func (s *Set) WithReplication(r ring.Replication) *Set {
	next := *s
	next.replication = r
	return &next
}

// setReplication replaces the cluster's N in the current Set. It waits for a change that is being saved only if N differs.
func (t *Table) setReplication(r *ring.Ring) {
	wasPerZone := r.Stage() == ring.StageSwitching && r.Also().Replication().PerZone && !r.Replication().PerZone
	hasSameN := r.Replication() == cmp.Or(t.Set().replication, ring.Replication{N: r.DefaultNVal()})
	if hasSameN && wasPerZone == t.Set().wasPerZone {
		return
	}

	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	next := t.Set().WithReplication(r.Replication())
	next.wasPerZone = wasPerZone
	t.current.Store(next)
}

// storedNVal is the parser of a stored n_val, which may also be a pinned one.
var storedNVal = parser[int]{func(v any) (json.RawMessage, string) {
	if n, ok := asInteger(v); ok && n >= ring.PinnedNVal(1) && n <= ring.PinnedNVal(maxReplicas) {
		return json.RawMessage(strconv.Itoa(n)), ""
	}
	return replicaCount.normalize(v)
}, replicaCount.decode}

// replicaCount is the parser of the n_val that a client sends.
var replicaCount = positiveInt(maxReplicas)

// WithStoredNVal returns c, in which the n_val is a number of replicas, with the n_val that has to be stored for that number.
// If the bucket will have another number of replicas than c asks for, ignored is a sentence that says so.
func (c Change) WithStoredNVal(s *Set) (_ Change, ignored string) {
	if c.values[nValName] == nil || s.replication == (ring.Replication{}) && s.nVal(c.key) <= maxReplicas {
		return c, ""
	}
	wanted, now := c.valueAfter(s, nValName).(int), s.Bucket(c.key.typ, c.key.bucket)
	c.values = maps.Clone(c.values)
	switch {
	case wanted == now.Replicas():
		c.values[nValName] = mustMarshal(now.NVal)
	case now.PerZone:
		delete(c.values, nValName)
		ignored = fmt.Sprintf("The property n_val=%d has no effect, because the cluster keeps %v in every bucket.", wanted, s.replication)
	case wanted == now.NVal && (now.Consistent || s.entry(c.key) != nil && s.entry(c.key).props[nValName].value != nil):
		// A program repeats the properties that it had set before N was changed.
		ignored = fmt.Sprintf("The property n_val=%d has no effect, because this n_val has followed the cluster to %v.", wanted, s.replication)
	case wanted == s.countOf(0):
		c.values[nValName] = mustMarshal(s.defaults.NVal)
	case wanted == s.defaults.NVal:
		c.values[nValName] = mustMarshal(ring.PinnedNVal(wanted))
	}
	return c, ignored
}

// LosesNValTo reports whether c, which has a stored n_val, sets a number of replicas that ends when the cluster's N becomes next.
func (c Change) LosesNValTo(s *Set, next ring.Replication) bool {
	nVal := c.valueAfter(s, nValName).(int)
	return c.values[nValName] != nil && s.countOf(nVal) != s.WithReplication(next).countOf(nVal)
}

// withCountedNVals returns s with n_vals that mean the same in another cluster. A bucket or type that has followed the
// cluster's N loses its n_val, so that it follows the other cluster's N.
func (s *Set) withCountedNVals() *Set {
	states := make(map[bucketKey]state)
	total := s.WithReplication(ring.Replication{N: s.countOf(0)})
	for k, e := range s.entries {
		count := total.countOf(e.parsed.NVal)
		if e.props[nValName].value == nil || count == e.parsed.NVal {
			continue
		}
		r := register{stamp: stamp{time: min(e.latestTime()+1, maxTime), node: "ring"}}
		if e.parsed.NVal != s.inheritedProperties(k).NVal {
			r.value = mustMarshal(count)
		}
		states[k] = state{props: map[string]register{nValName: r}}
	}
	counted, _ := s.merge(states)
	return counted
}

// ReplicationEffects describes what a change of the cluster's N does to the buckets and types. Each element is a sentence.
type ReplicationEffects struct {
	Unreachable []string // a numeric quorum would exceed the number of replicas
	Warnings    []string // reads and writes would stop overlapping, or an explicit n_val would be replaced
}

// EffectsOf returns the effects of changing the cluster's N to next.
func (s *Set) EffectsOf(next ring.Replication) (effects ReplicationEffects) {
	var unreachable, disjoint, replaced []string
	changed := s.WithReplication(next)
	for _, k := range s.sortedKeys() {
		before, after := s.Bucket(k.typ, k.bucket), changed.Bucket(k.typ, k.bucket)
		if s.entry(k).countExplicit() == 0 {
			continue
		}
		for _, name := range quorumProperties {
			if q := int(schema[name].get(after).(Quorum)); q > after.Replicas() && q <= before.Replicas() {
				unreachable = append(unreachable, fmt.Sprintf("the %v has %s=%d, which %v cannot satisfy; lower that property first", k, name, q, next))
			}
		}
		if before.quorumsOverlap() && !after.quorumsOverlap() {
			disjoint = append(disjoint, describeDisjointQuorums(k))
		}
		switch will := (ring.Replication{N: after.Replicas(), PerZone: after.PerZone}); {
		case s.entry(k).props[nValName].value == nil:
		case before.PerZone && will != next:
			replaced = append(replaced, fmt.Sprintf("the %v will return to its own n_val=%d", k, will.N))
		case !before.PerZone && will != ring.Replication{N: before.Replicas()}:
			replaced = append(replaced, fmt.Sprintf("the %v has n_val=%d, and will have %v", k, before.Replicas(), will))
		}
	}
	return ReplicationEffects{firstFew(unreachable), append(firstFew(disjoint), firstFew(replaced)...)}
}

func describeDisjointQuorums(k bucketKey) string {
	return fmt.Sprintf("the %v will no longer have R+W>N, so its reads can miss acknowledged writes; "+
		"set its r, w, rw, pr and pw to quorum where they are numbers", k)
}

// quorumsOverlap reports whether the default read overlaps the default write and the default delete. Where both pr and pw are
// set, they must overlap too, unless they are 1, which asks only for some owner.
func (p Properties) quorumsOverlap() bool {
	n := p.Replicas()
	count := func(quorums ...Quorum) (most int) {
		for _, q := range quorums {
			switch {
			case q == All:
				q = Quorum(n)
			case q < 0:
				q = Quorum(n/2 + 1)
			}
			most = max(most, int(q))
		}
		return most
	}
	writes := count(p.W, p.EffectiveDW(p.W), p.PW)
	if p.RW != Majority { // Otherwise a delete waits for w too.
		writes = min(writes, count(p.RW, p.EffectiveDW(p.RW), p.PW))
	}
	return count(p.R, p.PR)+writes > n && (min(count(p.PR), count(p.PW)) <= 1 || count(p.PR)+count(p.PW) > n)
}

// firstFew shortens a list of similar sentences to a length that an operator reads.
func firstFew(sentences []string) []string {
	const limit = 10
	if len(sentences) <= limit+1 {
		return sentences
	}
	return append(sentences[:limit], fmt.Sprintf("the same applies in %d more cases", len(sentences)-limit))
}
