package witness

import "slices"

// Position identifies a synced commit of a store. The zero Position claims nothing.
type Position struct {
	Run    uint64 `json:"run"` // the run id of the process that had the store open
	Commit uint64 `json:"commit"`
}

const (
	maxEnds = 64 // how often a node may restart before its witness returns
	maxSeen = 4  // runs per member
)

// record is the content of File. Its lists have one entry per run, oldest first, and are never changed in place.
type record struct {
	Ends []Position            `json:"ends,omitempty"` // where the earlier runs end in the local store
	Seen map[string][]Position `json:"seen,omitempty"` // by member UUID
	// Served lists the ends after which a process has served requests without a recovery. It outlasts a later recovery.
	Served []Position `json:"served,omitempty"`
	// Closed is where the local store ended at the last clean shutdown of a release that records it.
	Closed Position `json:"closed,omitzero"`
}

// withPosition returns a list of at most limit runs in which the run of p has at least the commit of p.
func withPosition(list []Position, p Position, limit int) (_ []Position, changed bool) {
	i := slices.IndexFunc(list, func(known Position) bool { return known.Run == p.Run })
	if p.Run == 0 || i >= 0 && list[i].Commit >= p.Commit {
		return list, false
	}
	if list = slices.Clone(list); i >= 0 {
		list[i] = p
	} else {
		list = append(list, p)
	}
	return list[max(0, len(list)-limit):], true
}

// firstTruncated returns the index of the oldest run that a witness has seen beyond its end, or -1.
func firstTruncated(ends, seen []Position) int {
	return slices.IndexFunc(ends, func(end Position) bool {
		return slices.ContainsFunc(seen, func(p Position) bool { return p.Run == end.Run && p.Commit > end.Commit })
	})
}
