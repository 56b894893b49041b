package salvage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/sector"
)

// CheckpointFile is a MANIFEST with the tables from before an unchecked compaction (see guard.Audit).
//
// An outdated checkpoint must never be applied. The file is therefore emptied and not removed, so that copying the directory
// over an earlier copy also empties it there. Its suffix makes releases that do not know the file delete it.
const CheckpointFile = "CHECKPOINT" + salvageSuffix

// SaveCheckpoint makes the next start return to these tables, and to the commits that follow them. The database may be open.
func (v Salvager) SaveCheckpoint(tables []badger.TableInfo) error {
	levels := make(map[uint64]uint8, len(tables))
	for _, t := range tables {
		levels[t.ID] = uint8(t.Level)
	}
	return v.writeAtomically(CheckpointFile, NewManifest(levels))
}

// ClearCheckpoint durably revokes the checkpoint. The database may be open.
func (v Salvager) ClearCheckpoint() error {
	return writeSynced(filepath.Join(v.Dir, CheckpointFile), nil)
}

// rollBack applies and clears the checkpoint, if there is one. It can be repeated after a crash.
func (v Salvager) rollBack(logs []logFile) error {
	data, err := v.Sectors.ReadFile(filepath.Join(v.Dir, CheckpointFile))
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(data) == 0:
		return nil
	case err != nil && !disk.IsMissing(err) && !errors.Is(err, sector.ErrBad):
		return fmt.Errorf("read the checkpoint: %w", err)
	}
	levels, intact, err := v.readManifest(data)
	switch {
	case err != nil:
	case intact && len(data) > len(manifestHeader):
		err = v.restoreTables(levels, logs)
	default: // The checkpoint was written atomically, so no crash has torn it.
		v.ReportLoss(CheckpointFile, errors.New("a compaction cannot be rolled back, because its checkpoint is corrupt"))
	}
	if err != nil {
		return fmt.Errorf("roll back a compaction: %w", err)
	}
	return v.ClearCheckpoint()
}

// restoreTables writes a MANIFEST with the tables of the checkpoint, and the tables that were flushed since.
func (v Salvager) restoreTables(checkpoint map[uint64]uint8, logs []logFile) error {
	found, err := v.inspectTables()
	if err != nil {
		return err
	}
	for id := range checkpoint {
		if t, exists := found[id]; !exists || t.err != nil {
			// The compaction's output may now be the only copy of that table's records.
			v.ReportLoss(CheckpointFile, fmt.Errorf("a compaction cannot be rolled back, because table %d is missing or corrupt", id))
			return nil
		}
	}
	data, err := v.Sectors.ReadFile(filepath.Join(v.Dir, badger.ManifestFilename))
	if err != nil && !disk.IsMissing(err) && !errors.Is(err, sector.ErrBad) {
		return err
	}
	current, _, err := v.readManifest(data) // repairTables adds the flushed tables that a corrupt MANIFEST lacks.
	if err != nil {
		return err
	}
	newest := newestCommit(checkpoint, found)
	flushed, output := splitNewTables(checkpoint, current, found)
	if isCheckpointOutdated(checkpoint, current, found, flushed, logs) {
		v.ReportLoss(CheckpointFile, errors.New("the checkpoint is older than the tables, or a compaction has read corrupt data"))
	}
	// During Close, a flushed table may have been compacted, and the output may look like a flushed table. In that case all
	// logs are still there, so prefer the logs.
	levels := maps.Clone(checkpoint)
	needsFlushed := newestCommit(flushed, flushed) > lastCommitAfter(logs, newest) // A flushed table has commits that the logs lack.
	for id, level := range current {
		t, exists := found[id]
		_, isFlushed := flushed[id]
		isLost := !exists || t.err != nil // The table stays listed, so that repairTables reports it.
		if level == 0 && (isLost || isFlushed && needsFlushed) {
			levels[id] = 0
		}
	}
	if err := v.writeAtomically(badger.ManifestFilename, NewManifest(levels)); err != nil {
		return err
	}
	for _, name := range output {
		if err := os.Remove(filepath.Join(v.Dir, name)); err != nil {
			return err
		}
	}
	return fsync.Path(v.Dir)
}

// splitNewTables divides the valid tables that are not in the checkpoint into flushed memtables and the names of all others.
// A high timestamp does not identify a flush, because a compaction may have copied a corrupt timestamp.
// current holds the levels in the MANIFEST.
func splitNewTables(checkpoint, current map[uint64]uint8, found map[uint64]tableFile) (flushed map[uint64]tableFile, others []string) {
	newest := newestCommit(checkpoint, found)
	flushed = map[uint64]tableFile{}
	for id, t := range found {
		switch _, isOld := checkpoint[id]; {
		case isOld || t.err != nil:
		case t.newest > newest && t.anchor == t.newest && current[id] == 0:
			flushed[id] = t
		default:
			others = append(others, t.name)
		}
	}
	return flushed, others
}
