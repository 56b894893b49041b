package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"

	"cartwheel/internal/base/datadir"
)

// StateFile is the metadata file that lists the recovering partitions, so that a restart does not
// end their recovery.
const StateFile = "unsure.json"

// maxPartitions is the number of possible partition IDs. [Tracker.MarkAllRecovering] marks all of
// them, whatever the size of the ring.
const maxPartitions = 1 << 16

// savedState is the content of StateFile.
type savedState struct {
	All        bool     `json:"all,omitempty"`        // every partition, even before the ring is known
	Partitions []uint16 `json:"partitions,omitempty"` // ascending
}

// stateFile reads and updates StateFile.
type stateFile struct {
	files datadir.Files
	log   *slog.Logger

	mu    sync.Mutex // held while the file is saved, so that the latest change is written last
	saved savedState
}

// loadStateFile reads StateFile. If the file is corrupt, all partitions count as recovering.
func loadStateFile(files datadir.Files, log *slog.Logger) (*stateFile, error) {
	saved, err := datadir.LoadJSON[savedState](files, StateFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, datadir.ErrDamaged):
		log.Error("the list of recovering partitions is corrupt; recovering all partitions", "err", err)
		saved = savedState{All: true}
	case err != nil:
		return nil, fmt.Errorf("read the list of recovering partitions: %w", err)
	}
	return &stateFile{files: files, log: log, saved: saved}, nil
}

// addAllPartitions durably records that all partitions are recovering.
func (f *stateFile) addAllPartitions() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.saveLocked(savedState{All: true})
}

// addPartition durably records that a partition is recovering. It only logs a failure to save the
// file, and the node then remembers the recovery only until it restarts.
func (f *stateFile) addPartition(partition uint16) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at, found := slices.BinarySearch(f.saved.Partitions, partition)
	if found || f.saved.All {
		return
	}
	next := savedState{Partitions: slices.Insert(slices.Clone(f.saved.Partitions), at, partition)}
	if err := f.saveLocked(next); err != nil {
		f.log.Error("could not record on disk that a partition is recovering; after a restart the node could serve incomplete data",
			"partition", partition, "err", err)
	}
}

// replacePartitions saves the given partitions, and those for which isRecovering is true now, as the
// new list. The second group matters because a partition can be marked and saved after the caller
// has collected its list. Dropping that partition would end its recovery at the next restart.
func (f *stateFile) replacePartitions(partitions []uint16, isRecovering func(partition uint16) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := slices.Clone(partitions)
	for p := range maxPartitions {
		if isRecovering(uint16(p)) {
			next = append(next, uint16(p))
		}
	}
	slices.Sort(next)
	next = slices.Compact(next)
	if f.saved.All && len(next) == maxPartitions || !f.saved.All && slices.Equal(f.saved.Partitions, next) {
		return
	}
	if err := f.saveLocked(savedState{Partitions: next}); err != nil {
		f.log.Error("could not save the list of recovering partitions", "count", len(next), "err", err)
	}
}

func (f *stateFile) saveLocked(next savedState) error {
	if err := datadir.SaveJSON(f.files, StateFile, next); err != nil {
		return err
	}
	f.saved = next
	return nil
}
