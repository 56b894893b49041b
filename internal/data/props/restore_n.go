package props

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"cartwheel/ring"
)

// A restore into a cluster with another N has the effects of a change of N. A backup records its N in flags, which
// every release ignores when it restores. These flags exist only in backups, and their names must not change.
const (
	savedNFormat = "backup_n_%d"
	// savedNChanged says that N was not the initial N. The backup then lacks every n_val that followed N.
	savedNChanged = "backup_n_changed"
)

// describeN returns the flags that record the cluster's N in a backup.
func (s *Set) describeN() state {
	flags := state{props: map[string]register{fmt.Sprintf(savedNFormat, s.countOf(0)): {stamp: flagStamp}}}
	if s.countOf(0) != s.defaults.NVal {
		flags.props[savedNChanged] = register{stamp: flagStamp}
	}
	return flags
}

// savedN returns the N of the cluster that a backup came from, or 0 if it is unknown. isInitial says that each n_val
// that equals n followed the cluster's N.
func savedN(saved map[bucketKey]state) (n int, isInitial bool) {
	has := func(f Flag) bool { return saved[flagsKey].props[string(f)].stamp == flagStamp }
	for n := 1; n <= maxReplicas; n++ {
		if has(Flag(fmt.Sprintf(savedNFormat, n))) {
			return n, !has(savedNChanged)
		}
	}
	// An older backup reveals the initial N as the n_val of the built-in consistent type, unless a client may have created that type.
	builtIn := saved[typeKey(BuiltInConsistentType)]
	if !has(FlagNewCluster) || has(FlagOlderMember) || has(FlagClaimed(BuiltInConsistentType)) || !builtIn.savedAsConsistent(BuiltInConsistentType) ||
		json.Unmarshal(builtIn.props[nValName].value, &n) != nil || n < 1 || n > maxReplicas {
		return 0, false
	}
	return n, true
}

// newNAdapter returns a function that adapts the values that are restored for the bucket or type k to the N of s. That
// function returns messages for the operator.
func (s *Set) newNAdapter(saved map[bucketKey]state) func(k bucketKey, values map[string]json.RawMessage) []string {
	n, isInitial := savedN(saved)
	now := ring.Replication{N: s.countOf(0), PerZone: s.replication.PerZone}
	var before *Set // the backup's properties with the backup's N
	if n != 0 && n != now.N {
		before, _ = newSet(Defaults{N: n}).merge(saved)
	}
	return func(k bucketKey, values map[string]json.RawMessage) (messages []string) {
		switch nVal := values[nValName]; {
		case nVal == nil || now.PerZone || bytes.Equal(nVal, mustMarshal(now.N)):
		case isInitial && bytes.Equal(nVal, mustMarshal(n)):
			values[nValName] = mustMarshal(now.N)
			messages = append(messages, fmt.Sprintf("the %v followed N=%d in the backup, and follows %v in this cluster", k, n, now))
		case n == 0 && saved[k].savedAsConsistent(k.typ):
			messages = append(messages, fmt.Sprintf("the %v keeps n_val=%s although this cluster has %v, and that n_val cannot be changed; "+
				"for another n_val, create the type before the first restore", k, nVal, now))
		}
		if before != nil && before.Bucket(k.typ, k.bucket).quorumsOverlap() && !before.WithReplication(now).Bucket(k.typ, k.bucket).quorumsOverlap() {
			messages = append(messages, describeDisjointQuorums(k))
		}
		return messages
	}
}

// WithReachableQuorums returns c, which has a stored n_val, with no numeric quorum above the number of replicas. That includes
// the quorums that a bucket inherits. note is empty, or a clause that starts with a semicolon and names the lowered quorums.
func (c Change) WithReachableQuorums(s *Set) (_ Change, note string) {
	n := s.countOf(c.valueAfter(s, nValName).(int))
	var lowered []string
	c.values = maps.Clone(c.values)
	for _, name := range quorumProperties {
		if q := c.valueAfter(s, name).(Quorum); int(q) > n {
			c.values[name], lowered = mustMarshal(n), append(lowered, fmt.Sprintf("%s=%d", name, q))
		}
	}
	if len(lowered) > 0 {
		note = fmt.Sprintf("; %d replaces %s, because a quorum cannot exceed the number of replicas", n, strings.Join(lowered, ", "))
	}
	return c, note
}
