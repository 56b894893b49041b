package lsm

import (
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"
)

func TestDueForCompaction(t *testing.T) {
	var tables []badger.TableInfo // Later tables are older.
	for level, spans := range [][]string{0: {"ac"}, 2: {"ab", "cd", "ef", "gh", "ij"}, 3: {"ab", "ck", "lz"}} {
		for _, span := range spans {
			id := uint64(len(tables))
			tables = append(tables, badger.TableInfo{ID: id, Level: level, MaxVersion: 100 - id,
				Left: y.KeyWithTs([]byte(span[:1]), 1), Right: y.KeyWithTs([]byte(span[1:]), 1)})
		}
	}
	for _, test := range []struct {
		level0   int
		baseSize int64
		want     []uint64
	}{{Level0Tables - 1, 9, nil}, {Level0Tables, 9, []uint64{0, 1, 2}}, {1, 10, []uint64{5, 4, 3, 2, 7}}} {
		levels := []badger.LevelInfo{{NumTables: test.level0}, {Level: 1, TargetSize: 10},
			{Level: 2, Size: test.baseSize, TargetSize: 10, IsBaseLevel: true}, {Level: 3, Size: 50, TargetSize: 50}}
		var got []uint64
		for _, table := range DueForCompaction(levels, tables) {
			got = append(got, table.ID)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
