package guard

import (
	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"
)

// Anchor is the smallest key of the database, and lies outside every keyspace. Each commit writes it with an empty value.
//
// A compaction out of level 0 takes tables only until one of them does not overlap the previous ones, and the tables are
// not always sorted by age. A delete marker could therefore sink below its value, and be dropped there. The anchor makes
// all tables of level 0 overlap, so they are compacted together. It also keeps the highest timestamp in the tables from
// falling, so that this timestamp shows which logs have been flushed.
const Anchor = "\x00"

// IsAnchor reports whether a key of a table or log, which ends with a timestamp, is the anchor.
func IsAnchor(key []byte) bool { return string(y.ParseKey(key)) == Anchor }

// minMergeTables is the smallest number of tables that Badger merges within level 0.
const minMergeTables = 4

// mergingCompactor is the only compactor that merges tables within level 0.
const mergingCompactor = 0

// mergesKeepMarkers reports whether every merge within level 0 that starts from now on keeps its delete markers. Such a
// merge leaves out tables that may hold the deleted values, but keeps the markers only if it overlaps a lower level.
func mergesKeepMarkers(tables []badger.TableInfo) bool {
	isAnchorBelow := false
	for _, t := range tables {
		switch hasAnchor := IsAnchor(t.Left); {
		case t.Level == 0 && !hasAnchor:
			return false
		case t.Level > 0 && hasAnchor:
			isAnchorBelow = true
		}
	}
	return isAnchorBelow
}
