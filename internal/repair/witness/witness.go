package witness

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster"
)

// File is the metadata file of this package. Losing it can hide a rollback, but cannot cause a false alarm.
const File = "commits.json"

// Config connects a [Witness] to the node. All fields are required.
type Config struct {
	Self     string // this node's UUID
	Files    datadir.Files
	View     func() *cluster.View
	Call     cluster.Call
	CallAddr cluster.CallAddr
	// Position returns a commit of this run that no crash or power cut can lose, or the zero Position.
	Position func() Position
	// LowOnSpace suspends the periodic saves, which would use up the ballast file.
	LowOnSpace func() bool
	// RolledBack is called when a member proves that the store has lost commits. It must start the recovery of all
	// partitions, and then call [Witness.Resolve]. Calls may overlap.
	RolledBack func()
	Logger     *slog.Logger
}

// Witness remembers the positions of the other members, and checks the local store against what they remember. It is safe
// for concurrent use.
type Witness struct {
	cfg     Config
	voted   chan struct{} // holds a token while a vote has not been announced
	wasUsed atomic.Bool   // the store may have been used for linearizable keys since a rollback

	saving sync.Mutex // held while the file is saved, so that the latest record is written last

	mu       sync.Mutex
	record   record
	unsaved  bool
	resolved bool
	peers    map[string]peer // by UUID
}

// Open returns a Witness with the saved record, or with an empty one if the file is missing or corrupt.
func Open(cfg Config) (*Witness, error) {
	saved, err := datadir.LoadJSON[record](cfg.Files, File)
	if errors.Is(err, datadir.ErrDamaged) {
		cfg.Logger.Warn("a metadata file is corrupt; recreating it", "file", File, "err", err)
		saved = record{}
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the members' commit numbers: %w", err)
	}
	if saved.Seen == nil {
		saved.Seen = map[string][]Position{}
	}
	return &Witness{cfg: cfg, voted: make(chan struct{}, 1), record: saved, peers: map[string]peer{}}, nil
}

// RecordEnd durably records where the previous run ends in the store. Call it before this process commits anything.
func (w *Witness) RecordEnd(run, commit uint64) error {
	w.mu.Lock()
	if ends, changed := withPosition(w.record.Ends, Position{run, commit}, maxEnds); changed && !w.resolved {
		w.record.Ends, w.unsaved = ends, true
	}
	w.mu.Unlock()
	return w.save()
}

// NoteUse records that the store has been trusted with a linearizable key. It does not block.
func (w *Witness) NoteUse() {
	if !w.wasUsed.Load() {
		w.wasUsed.Store(true)
	}
}

// IsLate reports whether the store may have been used for linearizable keys between a rollback and its detection. Call it
// after the recovery has started, and before Resolve.
func (w *Witness) IsLate() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.resolved && w.wasUsed.Load()
}

// Resolve records that all partitions have been marked as recovering. That recovery replaces whatever the store lacks from
// earlier runs, so no witness raises an alarm about those runs again.
func (w *Witness) Resolve() {
	w.mu.Lock()
	w.unsaved = w.unsaved || len(w.record.Ends) > 0
	w.record.Ends, w.resolved = nil, true
	w.mu.Unlock()
	w.Flush()
}

// receive remembers the position of a member, and calls Config.RolledBack if the member has seen commits that the store lacks.
func (w *Witness) receive(member string, m message) {
	w.mu.Lock()
	if seen, changed := withPosition(w.record.Seen[member], m.Position, maxSeen); changed {
		w.record.Seen[member], w.unsaved = seen, true
	}
	ends := w.record.Ends
	w.mu.Unlock()
	i := firstTruncated(ends, m.Seen)
	if i < 0 {
		return
	}
	w.cfg.Logger.Warn("another member has seen commits of this node that its store lacks", "member", member, "last_commit", ends[i].Commit)
	if i < len(ends)-1 {
		w.NoteUse() // An earlier process has run on the snapshot too, and may have voted.
	}
	w.cfg.RolledBack()
}

// Flush saves the record if it has changed. It only logs a failure, and the next call tries again.
func (w *Witness) Flush() {
	if err := w.save(); err != nil {
		w.cfg.Logger.Warn("after a restart, this node may not notice that a member was restored from a snapshot", "err", err)
	}
}

func (w *Witness) save() error {
	w.saving.Lock()
	defer w.saving.Unlock()
	w.mu.Lock()
	current, unsaved := record{w.record.Ends, maps.Clone(w.record.Seen)}, w.unsaved
	w.unsaved = false
	w.mu.Unlock()
	if !unsaved {
		return nil
	}
	if err := datadir.SaveJSON(w.cfg.Files, File, current); err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.unsaved = true
		return fmt.Errorf("save the members' commit numbers: %w", err)
	}
	return nil
}
