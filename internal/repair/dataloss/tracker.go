package dataloss

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/worker"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// Config connects a [Tracker] to the node. All fields except RolledBackTo are required.
type Config struct {
	Self, Name string // this node's UUID and name
	Run        uint64 // identifies this process

	Save    func([]byte) error        // makes the document durable
	Buckets func() []props.Properties // the properties in use
	// Publish sends the document to the other members. It blocks for a bounded time.
	Publish func(ctx context.Context, document []byte)
	// InSync queries all members, and reports whether none of them has anything left to repair.
	InSync func(context.Context) bool
	// RolledBack is called when another member proves that this node's data directory is an old copy.
	RolledBack func()
	// RolledBackTo is called after RolledBack, with the last run before the copy was made.
	RolledBackTo func(run uint64)
	// CompareKeys makes the owners of the local linearizable keys agree, and calls report for each key that loses a write.
	// It blocks, and returns false if ctx is done first.
	CompareKeys func(ctx context.Context, report func(name string)) bool

	Logger *slog.Logger
}

const (
	// checkInterval is how often a node with open incidents checks whether they are repaired.
	checkInterval = time.Second
	// maxUnfinished limits the unfinished incidents of one member. Further corruption is recorded
	// as one incident that covers all of the member's data.
	maxUnfinished = 32
)

// Tracker holds this node's copy of the document. It is safe for concurrent use. Methods that only
// read never block, and the others wait for the disk.
//
// If the document cannot be saved, a change still takes effect in memory, and Run saves it later.
type Tracker struct {
	cfg      Config
	state    atomic.Pointer[snapshot]
	changed  chan struct{} // holds a token while a local change has not been published
	compared atomic.Value  // the []Incident that were open when the last comparison of keys began

	mu      sync.Mutex // held from a change until it is saved
	ring    *ring.Ring // nil while the current ring is not known; incidents stay pending until then
	version uint64     // the version of the newest ring that is known to exist
	merging int        // calls of Merge that have found a rollback; incidents stay pending until they have merged
	unsaved bool
}

// snapshot is a document with the values that are derived from it.
type snapshot struct {
	document
	encoded        []byte
	digest         uint64
	unacknowledged []Incident
	emptied        []Incident // see emptied.go
}

// newSnapshot returns d together with its encoding, its digest and its unacknowledged incidents.
func newSnapshot(d document) *snapshot {
	s := &snapshot{document: d, encoded: d.encode(), unacknowledged: d.filterIncidents(Incident.Unacknowledged)}
	s.digest = hash64(s.encoded)
	s.emptied = d.emptiedRecords()
	return s
}

// hash64 returns the first 64 bits of the SHA-256 hash of data.
func hash64(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return binary.BigEndian.Uint64(sum[:])
}

// New returns a tracker for a saved document, which is nil at the first start. The error means that
// the document cannot be decoded; the tracker then starts with an empty one.
func New(cfg Config, saved []byte) (t *Tracker, err error) {
	t = &Tracker{cfg: cfg, changed: make(chan struct{}, 1)}
	var d document
	if saved != nil {
		d, err = decodeDocument(saved)
	}
	t.state.Store(newSnapshot(document{}.merge(d)))
	return t, err
}

// Started adds this process to the document's list of this node's starts, saves the document, and
// has Run publish it. If the data directory is later replaced by an older copy, the other members
// know a start that the copy lacks, which reveals the rollback.
func (t *Tracker) Started() {
	t.updateAndPublish(func(d document) {
		next := processStart{Count: 1, Run: t.cfg.Run}
		if own := d.Starts[t.cfg.Self]; len(own) > 0 {
			next.Count = own[len(own)-1].Count + 1
		}
		d.Starts[t.cfg.Self] = append(d.Starts[t.cfg.Self], next)
	})
}

// ReportStore records an incident that affects this node's whole store. Reports with the same name are
// one incident.
//
// The caller has already marked the affected partitions as recovering; otherwise another member could
// see the cluster in sync, and close the incident too early.
func (t *Tracker) ReportStore(cause Cause, name string) {
	t.updateAndPublish(func(d document) { t.addIncident(d, cause, name, Scope{All: true}, cause != UncleanStop) })
}

// ReportCorruption is like ReportStore for corruption that remains in the store's files. Such
// corruption is found repeatedly, also after restarts, and an operator should have to acknowledge
// it only once.
func (t *Tracker) ReportCorruption(name string, scope Scope) {
	t.updateAndPublish(func(d document) {
		// A new store reuses the names of tables, so qualify the name with the last incident that
		// may have replaced the whole store.
		if replaced := d.filterIncidents(func(i Incident) bool { return i.Member == t.cfg.Self && i.NewFiles }); len(replaced) > 0 {
			name += " after " + replaced[len(replaced)-1].ID
		}
		t.addIncident(d, Corruption, name, scope, false)
	})
}

// addIncident adds an incident of this node to d, or extends the incident that has the same name.
// newFiles sets Incident.NewFiles. Once the node has maxUnfinished unfinished incidents, all
// further reports go into one incident that covers all of its data. It returns the incident.
func (t *Tracker) addIncident(d document, cause Cause, name string, scope Scope, newFiles bool) Incident {
	if own := d.filterIncidents(func(i Incident) bool { return i.Member == t.cfg.Self && !i.isFinished() }); len(own) >= maxUnfinished {
		name, scope = "overflow after "+own[0].ID, Scope{All: true}
	}
	if cause == UncleanStop {
		// An unclean stop is never assessed, so it must not share its ID with another incident.
		name += " (unclean stop)"
	}
	i := newIncident(Copies{t.cfg.Self, t.cfg.Name, scope}, cause, name)
	i.NewFiles = newFiles
	if known, ok := d.Incidents[i.ID]; ok {
		i.Cause = known.Cause
		i = known.merge(i)
		i.Pending = known.Pending || len(i.Scope.Partitions) > len(known.Scope.Partitions) ||
			i.Scope.Hints != known.Scope.Hints || i.Scope.All != known.Scope.All
	}
	d.Incidents[i.ID] = i
	return i
}

// ReportMetadata reports possible data loss, because this node has lost metadata that no member
// could supply.
func (t *Tracker) ReportMetadata(cause Cause) {
	t.reportPossibleLoss(cause, "no other member had an up-to-date replica")
}

// ReportStaleVotes reports possible data loss, because this node has detected a rollback only after it was used for
// linearizable keys. One such node is enough to form a majority that lacks an acknowledged write.
func (t *Tracker) ReportStaleVotes() {
	t.reportPossibleLoss(RolledBack, "may have voted on linearizable keys before it noticed, "+
		"so such keys may have lost writes, and a lock or a unique name may have been granted twice")
}

// reportPossibleLoss records an incident that needs no assessment. Only a rollback stays open, until the keys have been compared.
func (t *Tracker) reportPossibleLoss(cause Cause, text string) {
	t.updateAndPublish(func(d document) {
		i := newIncident(Copies{Member: t.cfg.Self, Name: t.cfg.Name}, cause, fmt.Sprint(cause, t.cfg.Run))
		i.Pending, i.Repaired, i.Risk = false, cause != RolledBack, Risk{Possible, text}
		d.Incidents[i.ID] = i
	})
}

// newIncident returns a pending incident. Its ID derives from the member and the name, so repeated
// reports of one event merge.
func newIncident(c Copies, cause Cause, name string) Incident {
	id := fmt.Sprintf("%012x", hash64([]byte(c.Member+" "+name))>>16)
	return Incident{ID: id, Copies: c, Cause: cause, Time: time.Now().UTC().Truncate(time.Millisecond), Pending: true}
}

// SetRing installs a ring, unless a newer one is known, and assesses the pending incidents. It
// records an incident for each member that the ring marks as force-removed. Every member derives
// the same incident, so none is missed if a member crashes.
func (t *Tracker) SetRing(r *ring.Ring) {
	t.updateAndPublish(func(d document) {
		if r.Version() < t.version {
			return
		}
		t.ring, t.version = r, r.Version()
		for _, m := range r.Members() {
			i := newIncident(Copies{m.UUID, m.Name, Scope{All: true}}, Removed, "removed")
			// From ring.StageSwitching on, a joining member keeps its place in the ring. Its
			// incident has to be assessed now, because the next ring no longer shows that the
			// previous owners have its data.
			keepsPlace := m.Status != ring.StatusJoining || r.Stage() == ring.StageSwitching
			if _, known := d.Incidents[i.ID]; m.Dead && keepsPlace && !known {
				d.Incidents[i.ID] = i
			}
		}
	})
}

// AwaitRing postpones all assessments until SetRing installs at least this version. The ring in an
// old copy of the data directory may lack the members that have the other replicas.
func (t *Tracker) AwaitRing(version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if version > t.version {
		t.ring, t.version = nil, version
	}
}

// RemovalRisk returns the risk of data loss if these members of r were force-removed now. Members
// that are already removed add no risk, so an operator has to confirm each removal only once.
func (t *Tracker) RemovalRisk(r *ring.Ring, uuids []string) Risk {
	earlier := t.state.Load().openLosses("")
	var lost []Copies
	for _, m := range r.Members() {
		if c := (Copies{m.UUID, m.Name, Scope{All: true}}); m.Dead {
			earlier = append(earlier, c)
		} else if slices.Contains(uuids, m.UUID) {
			lost = append(lost, c)
		}
	}
	if len(lost) == 0 {
		return Risk{}
	}
	a := newAssessment(r, earlier, lost)
	a.removing = uuids
	return a.assess(t.cfg.Buckets())
}

// Forced records that an operator has removed these members with --force, and has thereby accepted
// that recent writes may be lost. The loss of whole replicas still has to be acknowledged.
func (t *Tracker) Forced(uuids []string) {
	t.updateAndPublish(func(d document) {
		for _, i := range d.openIncidents() {
			if i.Cause == Removed && slices.Contains(uuids, i.Member) {
				i.Acknowledged = max(i.Acknowledged, Possible)
				d.Incidents[i.ID] = i
			}
		}
	})
}

// Unacknowledged returns the data loss that no operator has acknowledged, oldest first. The caller
// must not modify the slice.
func (t *Tracker) Unacknowledged() []Incident { return t.state.Load().unacknowledged }

// Losses returns all recorded data loss, acknowledged or not, oldest first.
func (t *Tracker) Losses() []Incident {
	return t.state.Load().filterIncidents(func(i Incident) bool { return i.Risk.Severity > None })
}

// Open returns the incidents that are not repaired yet, oldest first. An incident is repaired once
// all members have been in sync after it.
func (t *Tracker) Open() []Incident { return t.state.Load().openIncidents() }

// OpenDigest returns a hash of the IDs of the open incidents, so that members can compare them. It
// is never 0.
func (t *Tracker) OpenDigest() uint64 {
	var ids []string
	for _, i := range t.Open() {
		ids = append(ids, i.ID)
	}
	slices.Sort(ids)
	return hash64(fmt.Append(nil, ids)) | 1
}

// UnknownIDError is returned by [Tracker.Acknowledge] for an ID that names no data loss.
type UnknownIDError string

func (e UnknownIDError) Error() string {
	return fmt.Sprintf("there is no data-loss report with the ID %.80q", string(e))
}

// Acknowledge marks data loss as acknowledged, and sends the document to the members that are up. If
// an ID is unknown, it changes nothing.
func (t *Tracker) Acknowledge(ctx context.Context, ids []string) error {
	for _, id := range ids {
		if t.state.Load().Incidents[id].Risk.Severity == None {
			return UnknownIDError(id)
		}
	}
	err := t.updateDocument(func(d document) {
		for _, id := range ids {
			if i, ok := d.Incidents[id]; ok {
				i.Acknowledged = max(i.Acknowledged, i.Risk.Severity)
				d.Incidents[id] = i
			}
		}
	})
	t.cfg.Publish(ctx, t.state.Load().encoded)
	return err
}

// Digest returns a hash of the document. It implements gossip.Document.
func (t *Tracker) Digest() uint64 { return t.state.Load().digest }

// Encode returns the encoded document. It implements gossip.Document.
func (t *Tracker) Encode() ([]byte, error) { return bytes.Clone(t.state.Load().encoded), nil }

// Merge merges the encoded document of another member into the local one, assesses the pending
// incidents, and saves the result. If that document lists a start of this node that the local one
// lacks, Merge first calls Config.RolledBack. It implements gossip.Document.
func (t *Tracker) Merge(data []byte) error {
	if bytes.Equal(data, t.state.Load().encoded) {
		return nil // A starting node gets the same document from every member.
	}
	other, err := decodeDocument(data)
	if err != nil {
		return err
	}
	// Report a rollback before the merge, because a node that restarts after the merge could not
	// detect the rollback again. Assess only after the merge, because an old copy may list
	// incidents as open that have been repaired.
	local := t.state.Load()
	rolledBack := local.lacksStart(other, t.cfg.Self)
	if rolledBack {
		t.mu.Lock()
		t.merging++
		t.mu.Unlock()
		t.cfg.RolledBack()
		if t.cfg.RolledBackTo != nil {
			t.cfg.RolledBackTo(local.lastRunOfCopy(other, t.cfg.Self))
		}
	}
	return t.updateDocument(func(d document) {
		if rolledBack {
			t.merging--
		}
		merged := d.merge(other)
		// If both members recorded incidents at the same time, neither has assessed them together.
		concurrent := slices.ContainsFunc(d.openIncidents(), func(i Incident) bool { _, known := other.Incidents[i.ID]; return !known })
		for id, i := range merged.Incidents {
			if _, known := d.Incidents[id]; !known && concurrent && !i.Repaired {
				i.Pending = true
			}
			d.Incidents[id] = i
		}
		maps.Copy(d.Starts, merged.Starts)
	})
}

// Run publishes local changes, compares keys and closes repaired incidents until ctx is done.
func (t *Tracker) Run(ctx context.Context) {
	var comparing sync.WaitGroup
	defer comparing.Wait()
	comparing.Go(func() { _ = worker.Every(checkInterval, t.compareKeys)(ctx) }) // It always returns nil.
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.changed:
			t.cfg.Publish(ctx, t.state.Load().encoded)
		case <-tick.C:
			t.closeRepaired(ctx)
		}
	}
}

// closeRepaired closes the open incidents if all members are in sync. It closes only incidents that
// have been assessed, and that were known before it queried the members. If there is nothing to
// close, it retries a failed save.
func (t *Tracker) closeRepaired(ctx context.Context) {
	open := t.Open()
	if len(open) == 0 || !t.cfg.InSync(ctx) {
		t.retrySave()
		return
	}
	t.updateAndPublish(func(d document) {
		for _, before := range open {
			if i, ok := d.Incidents[before.ID]; ok && !i.Pending {
				i.Repaired = true
				d.Incidents[i.ID] = i
			}
		}
	})
}

// retrySave saves the document again if the last save failed.
func (t *Tracker) retrySave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unsaved = t.unsaved && t.cfg.Save(t.state.Load().encoded) != nil // The first failure was logged.
}

// updateAndPublish applies a local change with updateDocument, and has Run publish the result. It
// only logs a failure to save, because its callers must continue even if the disk fails.
func (t *Tracker) updateAndPublish(change func(document)) {
	before := t.state.Load()
	if err := t.updateDocument(change); err != nil {
		t.cfg.Logger.Error("could not save the data-loss reports; retrying every second", "err", err)
	}
	if t.state.Load() != before {
		concurrent.Wake(t.changed)
	}
}

// updateDocument calls change with a copy of the document, and assesses the pending incidents if
// the ring is known. If the result differs, updateDocument installs and saves it, and logs any new
// data loss. The change takes effect in memory even if saving fails.
func (t *Tracker) updateDocument(change func(document)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.state.Load()
	d := document{}.merge(before.document)
	change(d)
	for _, i := range d.filterIncidents(func(i Incident) bool { return i.Pending && t.ring != nil && t.merging == 0 }) {
		// With --durability os the operator has accepted that a power cut loses recent writes.
		if i.Pending = false; i.Cause != UncleanStop {
			i.Risk = maxRisk(i.Risk, Assess(t.ring, t.cfg.Buckets(), d.openLosses(i.ID), []Copies{i.Copies}))
		}
		d.Incidents[i.ID] = i
		d.recordEmptied(i, t.ring, t.cfg.Buckets)
	}
	after := newSnapshot(document{}.merge(d))
	if after.digest == before.digest {
		return nil
	}
	t.state.Store(after)
	for _, i := range after.unacknowledged {
		if !before.Incidents[i.ID].Unacknowledged() {
			t.cfg.Logger.Error(`data loss; run "cartwheel data-loss" for the next steps`, "id", i.ID, "what", i.String())
		}
	}
	err := t.cfg.Save(after.encoded)
	t.unsaved = err != nil
	return err
}
