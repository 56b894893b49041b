package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"

	"cartwheel/antientropy"
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/storage"
)

// Small documents that tell, at a start, whether the objects are those that this node left.
const (
	unsureFile = "unsure.json" // doubtful partitions
	treesFile  = "trees"       // of the last orderly stop
)

// storeDoubt returns why the store may lack acknowledged writes, or "" if it has them all. former is the run that the store saw
// last. clean says that this run was stopped in order.
func storeDoubt(l *datadir.StoreInfo, former uint64, clean bool) string {
	switch {
	case l == nil:
		return ""
	case !l.IsCurrentStore(former):
		return "the store has been restored or replaced since this node last ran"
	case l.Durability == storage.OS.String() && !clean:
		return "the node was not shut down cleanly, and with durability=os the most recent writes may be lost"
	}
	return ""
}

// doubts keeps the unsure partitions on disk, so that they are still unsure after a restart.
type doubts struct {
	dir    membership.Store
	log    *slog.Logger
	unsure func(partition uint16) bool // of the keeper

	mu    sync.Mutex // held while the file is saved, so that the last change is the one that stays
	known doubtful
}

// doubtful is the document. All stands for every partition, also before the ring is known.
type doubtful struct {
	All        bool     `json:"all,omitempty"`
	Partitions []uint16 `json:"partitions,omitempty"` // ascending
}

// loadDoubts reads which partitions are unsure. If the document is damaged, all are.
func loadDoubts(dir membership.Store, log *slog.Logger) (*doubts, error) {
	known, err := datadir.LoadJSON[doubtful](dir, unsureFile)
	d := &doubts{dir: dir, log: log, known: known}
	if errors.Is(err, fs.ErrNotExist) {
		return d, nil
	}
	if err != nil && !errors.Is(err, datadir.ErrDamaged) {
		return nil, fmt.Errorf("read the list of recovering partitions: %w", err)
	}
	if err != nil {
		log.Error("the list of recovering partitions is corrupt; recovering all partitions", "err", err)
		d.known = doubtful{All: true}
	}
	return d, nil
}

// renew marks in k the partitions that were unsure in the life before. k may call set only after that.
func (d *doubts) renew(k *antientropy.Keeper) {
	d.unsure = k.Unsure
	if d.known.All {
		k.MarkAllUnsure()
	}
	for _, p := range d.known.Partitions {
		k.MarkUnsure(p)
	}
}

// all makes all partitions unsure, durably.
func (d *doubts) all() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.saveLocked(doubtful{All: true})
}

// add makes a partition unsure and returns when that is on disk. It is called before the request that found the damage is
// answered. If the document cannot be saved, the doubt lasts only until the next restart.
func (d *doubts) add(partition uint16) {
	d.mu.Lock()
	defer d.mu.Unlock()
	at, found := slices.BinarySearch(d.known.Partitions, partition)
	if found || d.known.All {
		return
	}
	next := doubtful{Partitions: slices.Insert(slices.Clone(d.known.Partitions), at, partition)}
	if err := d.saveLocked(next); err != nil {
		d.log.Error("could not record on disk that a partition is recovering; after a restart the node could serve incomplete data",
			"partition", partition, "err", err)
	}
}

// possiblePartitions is how many partitions the keeper marks when all are unsure, whatever the ring has.
const possiblePartitions = 1 << 16

// set replaces the unsure partitions by these. A partition that was added after they were counted stays.
func (d *doubts) set(partitions []uint16) {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := slices.Clone(partitions)
	for p := range possiblePartitions {
		// For example, the keeper counted 3 and 5. Then damage was met in 9, and add or all has saved it.
		// Without this 9 would be sure after a restart.
		if d.unsure(uint16(p)) {
			next = append(next, uint16(p))
		}
	}
	slices.Sort(next)
	next = slices.Compact(next)
	if d.known.All && len(next) == possiblePartitions || !d.known.All && slices.Equal(d.known.Partitions, next) {
		return
	}
	if err := d.saveLocked(doubtful{Partitions: next}); err != nil {
		d.log.Error("could not save the list of recovering partitions", "count", len(next), "err", err)
	}
}

func (d *doubts) saveLocked(next doubtful) error {
	if err := datadir.SaveJSON(d.dir, unsureFile, next); err != nil {
		return err
	}
	d.known = next
	return nil
}
