package claims

import (
	"maps"
	"slices"
	"strings"

	"cartwheel/vclock"
)

// A Mark replaces the claims of an acknowledged write, and says which nodes have acknowledged it. It refers to a scope, which
// is the name of the zone that a local write counts, or wholeCluster.
type Mark byte

// These values are part of the stored format. A greater mark promises more.
const (
	OnFallbacks Mark = iota + 1 // no owner
	OnMinority                  // at least one owner in the scope
	OnMajority                  // a majority of the owners in the scope
)

const wholeCluster = ""

// marks holds the greatest mark of each scope in which an attempt has been acknowledged. It is stored as one line for each scope,
// which has the mark's byte and the scope. A claim has an empty value.
type marks map[string]Mark

// marksOf merges the marks of some siblings.
func marksOf(siblings []vclock.Sibling) marks {
	m := marks{}
	for _, s := range siblings {
		for line := range strings.Lines(string(s.Value)) {
			m.raise(strings.TrimSuffix(line[1:], "\n"), Mark(line[0]))
		}
	}
	return m
}

func (m marks) raise(scope string, mark Mark) { m[scope] = max(m[scope], mark) }

func (m marks) encode() []byte {
	var lines []string
	for _, scope := range slices.Sorted(maps.Keys(m)) {
		lines = append(lines, string(rune(m[scope]))+scope)
	}
	return []byte(strings.Join(lines, "\n"))
}

// history returns what the marks promise to an attempt in the given scope. There must be a mark.
func (m marks) history(scope string) History {
	greatest := slices.Max(slices.Collect(maps.Values(m)))
	anywhere := min(greatest, OnMinority)
	h := History{Since: longAgo, Mark: m[scope], Anywhere: anywhere}

	// A node in any zone is a node of the cluster, but the reverse does not hold.
	if scope == wholeCluster {
		h.Mark = max(h.Mark, anywhere)
	}
	return h
}
