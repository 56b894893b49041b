package salvage

import (
	"fmt"
	"os"
	"path/filepath"
)

// Progress says how far a long step of opening a database has come.
type Progress struct {
	Step        string // for people, such as "verifying tables"
	Done, Total int64  // in bytes
}

// visitTables calls visit for each table in names, which holds file names by id, and reports the progress of that step.
func (v Salvager) visitTables(step string, names map[uint64]string, visit func(id uint64, name string) error) error {
	p, sizes := Progress{Step: step}, make(map[uint64]int64, len(names))
	for id, name := range names {
		info, err := os.Stat(filepath.Join(v.Dir, name))
		if err != nil {
			return fmt.Errorf("inspect table: %w", err)
		}
		sizes[id] = info.Size()
		p.Total += info.Size()
	}
	for id, name := range names {
		if err := visit(id, name); err != nil {
			return err
		}
		if p.Done += sizes[id]; v.Progress != nil {
			if err := v.Progress(p); err != nil {
				return err
			}
		}
	}
	return nil
}
