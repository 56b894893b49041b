package quorum

import (
	"fmt"
	"slices"

	"cartwheel/ring"
)

// scope says in which zones a read or a write needs its replicas.
type scope uint8

const (
	wholeCluster  scope = iota // zones play no part, unless N counts per zone
	ownZone                    // only the zone that has received the request counts
	everyZone                  // each zone must contribute a majority of its owners
	allOwners                  // a level is LevelAll, which includes every zone
	preferOwnZone              // see Options.PreferLocal
)

func scopeOf(levels ...Level) scope {
	switch {
	case slices.Contains(levels, LevelEachQuorum):
		return everyZone
	case slices.Contains(levels, LevelLocalQuorum):
		return ownZone
	}
	return wholeCluster
}

func (o *Options) readScope() scope  { return o.scopeWith(o.R, o.PR) }
func (o *Options) writeScope() scope { return o.scopeWith(o.W, o.DW, o.PW) }

func (o *Options) scopeWith(levels ...Level) scope {
	switch s := scopeOf(levels...); {
	case s != wholeCluster:
		return s
	case slices.Contains(levels, LevelAll):
		return allOwners
	case o.PreferLocal:
		return preferOwnZone
	}
	return wholeCluster
}

// under returns the scope that applies in a placement with the given N. The result is wholeCluster, ownZone or everyZone.
func (s scope) under(n ring.Replication) scope {
	switch {
	case s == allOwners && n.PerZone:
		return everyZone
	case s == allOwners:
		return wholeCluster
	case s == preferOwnZone, s == wholeCluster && n.PerZone:
		return ownZone
	}
	return s
}

// WritesLocally reports whether these options ask with LevelLocalQuorum that a write count only the zone that has received it.
func (o *Options) WritesLocally() bool { return o.writeScope() == ownZone }

// CountsOneZone reports whether a write with these options may count only the zone that has received it. perZone says whether
// the cluster's N counts per zone.
func (o *Options) CountsOneZone(perZone bool) bool {
	return o.writeScope().under(ring.Replication{PerZone: perZone}) == ownZone
}

// IsZoned reports whether l is LevelLocalQuorum or LevelEachQuorum.
func (l Level) IsZoned() bool { return scopeOf(l) != wholeCluster }

// readQuorums holds the consistency levels of one read as numbers of replicas. r is at least 1,
// because a read must return the reply of some replica.
type readQuorums struct{ r, pr, nodeConfirms int }

// ownersNeeded returns the number of owners whose replies satisfy all quorums of the read.
func (l readQuorums) ownersNeeded() int { return max(l.r, l.pr, l.nodeConfirms) }

// writeQuorums holds the consistency levels of one write as numbers of replicas. dw is at least 1
// even with w=0, so that no write is acknowledged before some replica has stored it.
type writeQuorums struct{ w, pw, dw, nodeConfirms int }

// resolve converts a level into a number of replicas. The symbolic levels refer to members,
// which is the number of owners in the route. A numeric level is returned unchanged, and is a *LevelError if it
// exceeds the bucket's n_val n. A negative number is an error too. name is the level's name in the
// error.
//
// For example, with n_val 3 in a cluster of two nodes:
//
//	quorum   2
//	all      2
//	3        3, so the request later fails before it contacts any replica
//	4        a *LevelError
func (l Level) resolve(name string, n, members int) (int, error) {
	switch {
	case l == LevelQuorum, l.IsZoned():
		return members/2 + 1, nil
	case l == LevelAll:
		return members, nil
	case l < 0 || int(l) > n:
		return 0, &LevelError{Level: name, Value: int(l), N: n}
	}
	return int(l), nil
}

// namedLevel is a level together with the name that error messages use for it.
type namedLevel struct {
	name  string
	level Level
}

// resolveAll resolves up to four levels with Level.resolve, and stops at the first error.
func resolveAll(n, members int, levels ...namedLevel) ([4]int, error) {
	var out [4]int
	for i, l := range levels {
		v, err := l.level.resolve(l.name, n, members)
		if err != nil {
			return out, err
		}
		out[i] = v
	}
	return out, nil
}

// resolveReadQuorums converts the read levels into numbers for a key with the given number of
// owners. The error is a *LevelError for a numeric level above limit. A result may exceed members, in which
// case the tally reports the quorum as failed.
func (o *Options) resolveReadQuorums(limit, members int) (readQuorums, error) {
	v, err := resolveAll(limit, members, namedLevel{"R", o.R}, namedLevel{"PR", o.PR}, namedLevel{"node_confirms", o.NodeConfirms})
	return readQuorums{r: max(v[0], 1), pr: v[1], nodeConfirms: v[2]}, err
}

// resolveWriteQuorums is like resolveReadQuorums, but for the write levels.
func (o *Options) resolveWriteQuorums(limit, members int) (writeQuorums, error) {
	v, err := resolveAll(limit, members,
		namedLevel{"W", o.W}, namedLevel{"PW", o.PW}, namedLevel{"DW", o.DW}, namedLevel{"node_confirms", o.NodeConfirms})
	return writeQuorums{w: v[0], pw: v[1], dw: max(v[2], 1), nodeConfirms: v[3]}, err
}

// clampTo lowers each quorum to at most the given number of members.
func (l *writeQuorums) clampTo(members int) {
	for _, level := range []*int{&l.w, &l.pw, &l.dw, &l.nodeConfirms} {
		*level = min(*level, members)
	}
}

func (l Level) String() string {
	switch l {
	case LevelQuorum:
		return "quorum"
	case LevelAll:
		return "all"
	case LevelLocalQuorum:
		return "local_quorum"
	case LevelEachQuorum:
		return "each_quorum"
	}
	return fmt.Sprint(int(l))
}

// AtLeast returns the level that includes both l and other, for a key with the given number of replicas. other must be
// LevelAll, LevelEachQuorum, a number, or 0 for none.
func (l Level) AtLeast(other Level, replicas int) Level {
	switch {
	case l == LevelAll, other == LevelAll:
		return LevelAll
	case other == LevelEachQuorum:
		return other
	case l.IsZoned():
		return l // A number would not say in which zones the replicas are.
	case other > 0 && int(other) >= l.among(replicas):
		return other
	}
	return l
}
