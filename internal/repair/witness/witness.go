package witness

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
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
	// StaleVotes is called at most once, if the store may have been used for linearizable keys after a rollback.
	StaleVotes func()
	Logger     *slog.Logger
}

// Witness remembers the positions of the other members, and checks the local store against what they remember. It is safe
// for concurrent use.
type Witness struct {
	cfg     Config
	voted   chan struct{} // holds a token while a vote has not been announced
	wasUsed atomic.Bool   // this process has used the store for linearizable keys
	report  sync.Once

	saving sync.Mutex // held while the file is saved, so that the latest record is written last

	mu            sync.Mutex
	record        record
	servedEarlier []Position // record.Served without the additions of this process
	unsaved       bool
	resolved      bool
	peers         map[string]peer // by UUID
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
	return &Witness{cfg: cfg, voted: make(chan struct{}, 1), record: saved, servedEarlier: saved.Served, peers: map[string]peer{}}, nil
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

// RecordShutdown records where the store ends after a clean shutdown, and saves the record like [Witness.Flush].
func (w *Witness) RecordShutdown(end Position) {
	w.mu.Lock()
	w.record.Closed, w.unsaved = end, true
	w.mu.Unlock()
	w.Flush()
}

// CheckShutdown compares where a store ends with the last clean shutdown. Both results are false if that shutdown was not
// recorded, or was not that of the store's last run.
func (w *Witness) CheckShutdown(end Position) (isSame, isRolledBack bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return end == w.record.Closed, firstTruncated([]Position{end}, []Position{w.record.Closed}) >= 0
}

// BeforeServing records that this process may vote from now on. A start that fails earlier has not voted.
func (w *Witness) BeforeServing() {
	w.mu.Lock()
	for _, end := range w.record.Ends {
		if served, changed := withPosition(w.record.Served, end, maxEnds); changed {
			w.record.Served, w.unsaved = served, true
		}
	}
	w.mu.Unlock()
	w.Flush()
}

// MustNotVote returns the result of isRecovering, and otherwise records that the store is being trusted with a linearizable key.
func (w *Witness) MustNotVote(partition uint16, isRecovering func(uint16) bool) bool {
	if !w.wasUsed.Load() {
		if isRecovering(partition) {
			return true
		}
		w.wasUsed.Store(true)
	}
	return isRecovering(partition) // Either this check sees a concurrent recovery, or Resolve sees the use.
}

// Resolve records that all partitions have been marked as recovering. That recovery replaces whatever the store lacks from
// earlier runs, so no witness starts another one. Resolve calls Config.StaleVotes if this process has already voted.
func (w *Witness) Resolve() {
	w.mu.Lock()
	isLate := !w.resolved && w.wasUsed.Load()
	w.mu.Unlock()
	if isLate {
		w.reportStaleVotes()
	}
	w.mu.Lock()
	w.unsaved = w.unsaved || len(w.record.Ends) > 0
	w.record.Ends, w.record.Served, w.resolved = nil, w.servedEarlier, true
	w.mu.Unlock()
	w.Flush()
}

// RolledBackTo calls Config.StaleVotes if an earlier process has served requests on a snapshot whose last run is run.
func (w *Witness) RolledBackTo(run uint64) {
	w.mu.Lock()
	hasServed := slices.ContainsFunc(w.servedEarlier, func(end Position) bool { return end.Run == run })
	w.mu.Unlock()
	if hasServed {
		w.reportStaleVotes()
	}
}

// reportStaleVotes reports first and then drops the evidence, so that a crash can repeat the report but cannot lose it.
func (w *Witness) reportStaleVotes() {
	w.report.Do(func() {
		w.cfg.StaleVotes()
		w.mu.Lock()
		w.record.Served, w.servedEarlier, w.unsaved = nil, nil, true
		w.mu.Unlock()
		w.Flush()
	})
}

// receive remembers the position of a member, and calls Config.RolledBack if the member has seen commits that the store lacks.
func (w *Witness) receive(member string, m message) {
	w.mu.Lock()
	if seen, changed := withPosition(w.record.Seen[member], m.Position, maxSeen); changed {
		w.record.Seen[member], w.unsaved = seen, true
	}
	ends, served := w.record.Ends, w.servedEarlier
	w.mu.Unlock()
	if i := firstTruncated(ends, m.Seen); i >= 0 {
		w.cfg.Logger.Warn("another member has seen commits of this node that its store lacks", "member", member, "last_commit", ends[i].Commit)
		w.cfg.RolledBack()
	}
	if firstTruncated(served, m.Seen) >= 0 { // Another check may have started the recovery already.
		w.reportStaleVotes()
	}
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
	current, unsaved := record{w.record.Ends, maps.Clone(w.record.Seen), w.record.Served, w.record.Closed}, w.unsaved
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
