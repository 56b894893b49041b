package lsm

import (
	"fmt"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

func TestWideTables(t *testing.T) {
	at := func(i int) []byte { return fmt.Appendf(nil, "%04d12345678", i) }
	var tables []badger.TableInfo
	for i := range 40 {
		tables = append(tables, badger.TableInfo{Level: 6, Left: at(10 * i), Right: at(10*i + 9)})
	}
	tables = append(tables,
		badger.TableInfo{ID: 1, Level: 5, Left: at(9), Right: at(119)},   // overlaps 12 tables
		badger.TableInfo{ID: 2, Level: 5, Left: at(129), Right: at(240)}, // overlaps 13
		badger.TableInfo{ID: 3, Level: 5, Left: at(300), Right: at(999)}, // overlaps 10
	)
	if wide := WideTables(tables); len(wide) != 1 || wide[0].ID != 2 {
		t.Errorf("wide tables: %+v", wide)
	}
}
