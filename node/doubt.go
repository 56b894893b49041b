package node

import (
	"encoding/json"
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
	storeFile  = "store.json"  // life
	unsureFile = "unsure.json" // doubtful partitions
	treesFile  = "trees"       // of the last orderly stop
)

// life is what a node remembers of its store outside of the store: the last run that used it, and how durable that run's
// writes were.
//
// A run that finds another store than the expected one saves its life only after it has marked the partitions as
// recovering. If it ends before, the store knows a run that this document does not, and the next start finds the same.
type life struct {
	Run        uint64 `json:"run"`
	Durability string `json:"durability"`
	// Successor is a run that has found the store as Run left it, and has not finished its start. It has
	// acknowledged no write, so the store is current under either name.
	Successor uint64 `json:"successor,omitempty"`

	// Ring is a second copy of the ring document.
	Ring json.RawMessage `json:"ring,omitempty"`
	// Files lists the tracked files that have content: see [inventory]. After a clean shutdown the
	// values are their checksums, and otherwise 0.
	Files map[string]uint32 `json:"files,omitempty"`
	// Lost lists the tracked files that a start has found missing or outdated, until they have been
	// fetched from another member or reported.
	Lost []string `json:"lost,omitempty"`
}

// loadLife returns nil if there never was a store. If the document is damaged, it returns an empty life, which fits no
// store.
func loadLife(dir *datadir.Dir) (*life, error) {
	data, err := dir.Load(storeFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil && !errors.Is(err, datadir.ErrDamaged) {
		return nil, fmt.Errorf("read the store's metadata: %w", err)
	}
	var l life
	if err != nil || json.Unmarshal(data, &l) != nil {
		return new(life), nil
	}
	return &l, nil
}

func (l life) save(dir *datadir.Dir) error {
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return dir.Save(storeFile, append(data, '\n'))
}

// expects reports whether a store that saw this run last is the current one.
func (l *life) expects(former uint64) bool {
	return l != nil && (former == l.Run || former == l.Successor && former != 0)
}

// doubt returns why the store may lack acknowledged writes, or "" if it has them all. former is the run that the store saw
// last. clean says that this run was stopped in order.
func (l *life) doubt(former uint64, clean bool) string {
	switch {
	case l == nil:
		return ""
	case !l.expects(former):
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
	d := &doubts{dir: dir, log: log}
	data, err := dir.Load(unsureFile)
	if errors.Is(err, fs.ErrNotExist) {
		return d, nil
	}
	if err != nil && !errors.Is(err, datadir.ErrDamaged) {
		return nil, fmt.Errorf("read the list of recovering partitions: %w", err)
	}
	if err == nil {
		err = json.Unmarshal(data, &d.known)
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
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	if err := d.dir.Save(unsureFile, append(data, '\n')); err != nil {
		return err
	}
	d.known = next
	return nil
}
