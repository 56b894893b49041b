package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
)

// StoreInfoFile is the metadata file that holds the [StoreInfo].
const StoreInfoFile = "store.json"

// StoreInfo is what a node records about its object store, outside of that store. At the next start
// it shows whether the store or a metadata file was lost or replaced by an older copy. A run is the
// random number that identifies one incarnation of the node's process.
//
// A process that finds an unexpected store must mark all partitions as recovering before it records
// its own run here. If the process crashes in between, the store names a run that this file does not
// know, so the next start reaches the same conclusion.
type StoreInfo struct {
	Run        uint64 `json:"run"`        // the last run that used the store
	Durability string `json:"durability"` // the durability setting of that run
	// Successor is a run that found the store as Run left it, but did not finish starting. It has
	// acknowledged no write, so the store is current if it names either run.
	Successor uint64 `json:"successor,omitempty"`

	// Ring is a second copy of the ring document.
	Ring json.RawMessage `json:"ring,omitempty"`
	// Files lists the tracked files that are not empty: see [Inventory]. The values are their
	// checksums after a clean shutdown, and otherwise 0.
	Files map[string]uint32 `json:"files,omitempty"`
	// Lost lists the tracked files that were missing or outdated at a start, until they have been
	// fetched from another member or reported as lost.
	Lost []string `json:"lost,omitempty"`
}

// loadStoreInfo returns nil if the directory never had a store. If the file is corrupt, it returns
// an empty StoreInfo, which matches no store that has been used.
func loadStoreInfo(dir *Dir) (*StoreInfo, error) {
	info, err := LoadJSON[StoreInfo](dir, StoreInfoFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil && !errors.Is(err, ErrDamaged):
		return nil, fmt.Errorf("read the store's metadata: %w", err)
	}
	return &info, nil
}

// IsCurrentStore reports whether a store that was last used by lastRun is the store that this node
// left behind. It returns false if s is nil.
func (s *StoreInfo) IsCurrentStore(lastRun uint64) bool {
	return s != nil && (lastRun == s.Run || lastRun == s.Successor && lastRun != 0)
}
