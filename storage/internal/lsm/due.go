package lsm

import (
	"cmp"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"
)

// DueForCompaction predicts the input of the running and the next compactions, which Badger does not report. Badger merges a full
// level 0 into the base level, and the oldest tables of any other full level into the next level. The result is empty if no level is full.
func DueForCompaction(levels []badger.LevelInfo, tables []badger.TableInfo) (due []badger.TableInfo) {
	for _, level := range levels[:len(levels)-1] {
		isFull, count, below := level.Size >= level.TargetSize, 2*Compactors, level.Level+1
		if level.Level == 0 {
			isFull, count = level.NumTables >= Level0Tables, len(tables)
			below = slices.IndexFunc(levels, func(l badger.LevelInfo) bool { return l.IsBaseLevel })
		}
		if !isFull {
			continue
		}
		top := slices.DeleteFunc(slices.Clone(tables), func(t badger.TableInfo) bool { return t.Level != level.Level })
		slices.SortFunc(top, func(a, b badger.TableInfo) int { return cmp.Compare(a.MaxVersion, b.MaxVersion) })
		top = top[:min(count, len(top))]
		due = append(due, top...)
		for _, t := range tables {
			overlaps := func(u badger.TableInfo) bool {
				return y.CompareKeys(t.Left, u.Right) <= 0 && y.CompareKeys(u.Left, t.Right) <= 0
			}
			if t.Level == below && slices.ContainsFunc(top, overlaps) {
				due = append(due, t)
			}
		}
	}
	return due
}
