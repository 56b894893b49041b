package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/ring"
)

// trackedFiles are the metadata files that must not be read as empty when they are missing. The other
// files are checked against the store, or can be rebuilt.
var trackedFiles = []string{propsFile, propsLog, unsureFile, lossFile}

// inventory keeps store.json up to date. That file lets the next start find out which other metadata
// files are missing, or have been replaced by older copies. All tracked files and the ring document
// must be written through the inventory. It is safe for concurrent use.
type inventory struct {
	dir *datadir.Dir
	log *slog.Logger

	previous *life    // as found at the start; nil for a new data directory
	lost     []string // tracked files that were missing or outdated at the start

	mu      sync.Mutex // held while store.json is saved
	current life
	started bool // store.json may be written; for a new data directory, only once the store exists
}

// openInventory checks the metadata files, and restores the ring document from its copy if necessary.
//
// It saves the result at once. A start changes tracked files, and may then fail or crash. The next start
// must neither take those changes for a loss, nor forget a real one.
func openInventory(dir *datadir.Dir, log *slog.Logger) (*inventory, error) {
	previous, err := loadLife(dir)
	if err != nil {
		return nil, err
	}
	if _, err := dir.Load(membership.RingFile); previous == nil && !errors.Is(err, fs.ErrNotExist) {
		previous = new(life) // a node gets its ring only after it has saved store.json, so that file was lost
	}
	inv := &inventory{dir: dir, log: log, previous: previous, current: life{Files: map[string]uint32{}}}
	for _, name := range trackedFiles {
		sum, exists := inv.checksum(name)
		if exists {
			inv.current.Files[name] = 0
		}
		if previous == nil {
			continue
		}
		if want, existed := previous.Files[name]; existed && (!exists || want != 0 && want != sum) || slices.Contains(previous.Lost, name) {
			log.Warn("a metadata file is missing or differs from the version that this node last saved", "file", name)
			inv.lost = append(inv.lost, name)
		}
	}
	if err := inv.checkRing(); err != nil || previous == nil {
		return inv, err
	}
	inv.started = true
	inv.update(func(l *life) {
		l.Run, l.Successor, l.Durability, l.Lost = previous.Run, previous.Successor, previous.Durability, inv.lost
	})
	return inv, nil
}

// markLost adds a file that its owner cannot decode to the lost files. It may be called only while the
// node is being opened.
func (inv *inventory) markLost(name string) {
	inv.lost = append(inv.lost, name)
	inv.update(func(l *life) { l.Lost = inv.lost })
}

// resolveLost records that the lost files have been fetched or reported.
func (inv *inventory) resolveLost() {
	if len(inv.lost) > 0 {
		inv.update(func(l *life) { l.Lost = nil })
	}
}

// update changes store.json.
func (inv *inventory) update(change func(*life)) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	change(&inv.current)
	inv.saveLocked()
}

func (inv *inventory) saveLocked() {
	if !inv.started {
		return
	}
	if err := inv.current.save(inv.dir); err != nil {
		inv.log.Warn("could not update the list of metadata files; "+
			"at its next start, the node may overlook a missing file or wrongly report a file as missing", "err", err)
	}
}

// checksum returns a checksum of a file, which is never 0. An empty file counts as missing.
func (inv *inventory) checksum(name string) (sum uint32, exists bool) {
	data, err := inv.dir.Load(name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(data) == 0 {
		return 0, false
	}
	return crc32.ChecksumIEEE(data) | 1, true // the owner of the file reports other errors
}

// checkRing restores a ring document that is missing or older than its copy. Without the document, a
// node that has no --join address would found a new cluster on top of its old data.
func (inv *inventory) checkRing() error {
	data, err := inv.dir.Load(membership.RingFile)
	missing := errors.Is(err, fs.ErrNotExist)
	present, err := ring.DecodeDocument(data)
	if err == nil {
		inv.current.Ring = data
	}
	if inv.previous == nil {
		return nil
	}
	saved, invalid := ring.DecodeDocument(inv.previous.Ring)
	if invalid != nil {
		return nil // an earlier version has written store.json
	}
	if err != nil {
		inv.current.Ring = inv.previous.Ring
	}
	if !missing && (err != nil || present.Cluster != saved.Cluster || present.Version >= saved.Version) {
		return nil // package membership reports a file that it cannot read
	}
	inv.log.Warn("the ring document is missing or outdated; restoring it from its copy in "+storeFile, "version", saved.Version)
	inv.current.Ring = inv.previous.Ring
	if err := inv.dir.Save(membership.RingFile, inv.previous.Ring); err != nil {
		return fmt.Errorf("restore the ring document: %w", err)
	}
	return nil
}

// wasLost reports whether one of the files was missing or outdated at the start.
func (inv *inventory) wasLost(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(inv.lost, name) })
}

// Load implements membership.Store.
func (inv *inventory) Load(name string) ([]byte, error) { return inv.dir.Load(name) }

// Save implements membership.Store.
func (inv *inventory) Save(name string, data []byte) error {
	if len(data) == 0 {
		inv.note(name, data) // first, or a crash would leave a listed file that is empty
	}
	if err := inv.dir.Save(name, data); err != nil {
		return err
	}
	inv.note(name, data)
	return nil
}

// Append is datadir.Dir.Append for a tracked file.
func (inv *inventory) Append(name string, data []byte) error {
	if err := inv.dir.Append(name, data); err != nil {
		return err
	}
	inv.note(name, data)
	return nil
}

// note records that a file has been written. store.json changes only for a new ring document, and
// when a tracked file gets or loses its content.
func (inv *inventory) note(name string, data []byte) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	switch _, listed := inv.current.Files[name]; {
	case name == membership.RingFile:
		inv.current.Ring = json.RawMessage(data)
	case !slices.Contains(trackedFiles, name) || listed == (len(data) > 0):
		return
	case listed:
		delete(inv.current.Files, name)
	default:
		inv.current.Files[name] = 0
	}
	inv.saveLocked()
}

// succeed records that run is about to replace former in the store, if that store is the current one. Otherwise a
// start that is interrupted would leave a store that the next start takes for another one.
func (inv *inventory) succeed(former, run uint64) error {
	if !inv.previous.expects(former) {
		return nil
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.current.Run, inv.current.Successor = former, run
	return inv.current.save(inv.dir)
}

// start records that this process has opened the store.
func (inv *inventory) start(run uint64, durability string) error {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.current.Run, inv.current.Successor, inv.current.Durability, inv.started = run, 0, durability, true
	return inv.current.save(inv.dir)
}

// stop records the checksums of the tracked files, which must not change afterwards.
func (inv *inventory) stop() error {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if !inv.started {
		return nil
	}
	final := inv.current
	final.Files = maps.Clone(final.Files)
	for name := range final.Files {
		final.Files[name], _ = inv.checksum(name)
	}
	return final.save(inv.dir)
}
