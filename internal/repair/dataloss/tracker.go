package dataloss

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// Config connects a [Tracker]. All fields are required.
type Config struct {
	Self, Name string // of this node
	Run        uint64 // identifies this process

	Save    func([]byte) error        // makes the document durable
	Buckets func() []props.Properties // the properties in use
	// Publish sends the document to the other members. It blocks for a bounded time.
	Publish func(ctx context.Context, document []byte)
	// InSync asks all members, and reports whether none of them has anything left to repair.
	InSync func(context.Context) bool
	// RolledBack is called when another member proves that this node's data directory is an old copy.
	RolledBack func()

	Logger *slog.Logger
}

const (
	// checkEvery is the interval at which a node with open incidents checks whether they are repaired.
	checkEvery = time.Second
	// maxUnfinished bounds the incidents of one member. Further damage is recorded as one incident
	// that covers all of the member's data.
	maxUnfinished = 32
)

// Tracker holds this node's copy of the document. It is safe for concurrent use. Methods that only
// read never block, and the others wait for the disk.
//
// If the document cannot be saved, a change still takes effect in memory, and Run saves it later.
type Tracker struct {
	cfg     Config
	state   atomic.Pointer[snapshot]
	changed chan struct{} // holds a token while a local change has not been published

	mu      sync.Mutex // held from a change until it is saved
	ring    *ring.Ring // nil while the current ring is not known; incidents stay pending until then
	version uint64     // of the newest ring that is known to exist
	merging int        // calls of Merge that have found a rollback; incidents stay pending until they have merged
	unsaved bool
}

// snapshot is a document with the values that are derived from it.
type snapshot struct {
	document
	encoded        []byte
	digest         uint64
	unacknowledged []Incident
}

func newSnapshot(d document) *snapshot {
	s := &snapshot{document: d, encoded: d.encode(), unacknowledged: d.list(Incident.Unacknowledged)}
	s.digest = hash(s.encoded)
	return s
}

func hash(data []byte) uint64 {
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

// Started records the start of this process.
func (t *Tracker) Started() {
	t.record(func(d document) {
		next := start{Count: 1, Run: t.cfg.Run}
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
	t.record(func(d document) { t.report(d, cause, name, Scope{All: true}, cause != UncleanStop) })
}

// ReportCorruption is ReportStore for corruption that stays in the store's files. Such corruption is met
// again and again, also after restarts, and an operator should have to acknowledge it only once.
func (t *Tracker) ReportCorruption(name string, scope Scope) {
	t.record(func(d document) {
		// A new store reuses the names of tables, so names count from the last incident that may have
		// replaced the whole store.
		if replaced := d.list(func(i Incident) bool { return i.Member == t.cfg.Self && i.NewFiles }); len(replaced) > 0 {
			name += " after " + replaced[len(replaced)-1].ID
		}
		t.report(d, Corruption, name, scope, false)
	})
}

// report adds an incident of this node to d, or extends the incident that has the same name.
func (t *Tracker) report(d document, cause Cause, name string, scope Scope, newFiles bool) {
	if own := d.list(func(i Incident) bool { return i.Member == t.cfg.Self && !i.finished() }); len(own) >= maxUnfinished {
		name, scope = "overflow after "+own[0].ID, Scope{All: true}
	}
	if cause == UncleanStop {
		name += " (unclean stop)" // such an incident is never assessed, so it must not absorb another one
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
}

// ReportMetadata records that this node has lost metadata, and that no member could supply it.
func (t *Tracker) ReportMetadata(cause Cause) {
	t.record(func(d document) {
		i := newIncident(Copies{Member: t.cfg.Self, Name: t.cfg.Name}, cause, fmt.Sprint(cause, t.cfg.Run))
		i.Pending, i.Repaired, i.Risk = false, true, Risk{Possible, "no other member had an up-to-date replica"}
		d.Incidents[i.ID] = i
	})
}

func newIncident(c Copies, cause Cause, name string) Incident {
	id := fmt.Sprintf("%012x", hash([]byte(c.Member+" "+name))>>16)
	return Incident{ID: id, Copies: c, Cause: cause, Time: time.Now().UTC().Truncate(time.Millisecond), Pending: true}
}

// SetRing installs a ring, and records an incident for each member that the ring marks as
// force-removed. Every member derives the same incident, so none is missed if a member crashes.
func (t *Tracker) SetRing(r *ring.Ring) {
	t.record(func(d document) {
		if r.Version() < t.version {
			return
		}
		t.ring, t.version = r, r.Version()
		for _, m := range r.Members() {
			i := newIncident(Copies{m.UUID, m.Name, Scope{All: true}}, Removed, "removed")
			// From the stage switching on, a joining member keeps its place. Its incident has to be assessed
			// now, because the next ring no longer shows that the previous owners have its data.
			keepsPlace := m.Status != ring.StatusJoining || r.Stage() == ring.StageSwitching
			if _, known := d.Incidents[i.ID]; m.Dead && keepsPlace && !known {
				d.Incidents[i.ID] = i
			}
		}
	})
}

// AwaitRing postpones all assessments until SetRing installs at least this version. The ring of an
// old copy may lack the very members that have the other replicas.
func (t *Tracker) AwaitRing(version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if version > t.version {
		t.ring, t.version = nil, version
	}
}

// RemovalRisk returns what would be lost if these members of r were force-removed now. Members that
// are already removed add no risk, so an operator has to insist only once.
func (t *Tracker) RemovalRisk(r *ring.Ring, uuids []string) Risk {
	earlier := t.state.Load().lostCopies("")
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
	return Assess(r, t.cfg.Buckets(), earlier, lost)
}

// Forced records that an operator has removed these members with --force, and has thereby accepted
// that recent writes may be lost. The loss of whole replicas still has to be acknowledged.
func (t *Tracker) Forced(uuids []string) {
	t.record(func(d document) {
		for _, i := range d.open() {
			if i.Cause == Removed && slices.Contains(uuids, i.Member) {
				i.Acknowledged = max(i.Acknowledged, Possible)
				d.Incidents[i.ID] = i
			}
		}
	})
}

// Unacknowledged returns the data loss that no operator has acknowledged, oldest first. The slice is
// shared and read-only.
func (t *Tracker) Unacknowledged() []Incident { return t.state.Load().unacknowledged }

// Losses returns all recorded data loss, acknowledged or not, oldest first.
func (t *Tracker) Losses() []Incident {
	return t.state.Load().list(func(i Incident) bool { return i.Risk.Severity > None })
}

// Open returns the incidents after which the members have not been in sync yet, oldest first.
func (t *Tracker) Open() []Incident { return t.state.Load().open() }

// OpenDigest is equal on two members that know the same open incidents. It is never 0.
func (t *Tracker) OpenDigest() uint64 {
	var ids []string
	for _, i := range t.Open() {
		ids = append(ids, i.ID)
	}
	slices.Sort(ids)
	return hash(fmt.Append(nil, ids)) | 1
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
	err := t.update(func(d document) {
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

// Digest is part of gossip.Document.
func (t *Tracker) Digest() uint64 { return t.state.Load().digest }

// Encode is part of gossip.Document.
func (t *Tracker) Encode() ([]byte, error) { return bytes.Clone(t.state.Load().encoded), nil }

// Merge takes in the whole document of another member. It is part of gossip.Document.
func (t *Tracker) Merge(data []byte) error {
	other, err := decodeDocument(data)
	if err != nil {
		return err
	}
	// This comes first: after the merge, a restarted node could not detect the rollback again.
	// The assessment comes last, because an old copy may list incidents as open that have been repaired.
	rolledBack := t.state.Load().forgotStart(other, t.cfg.Self)
	if rolledBack {
		t.mu.Lock()
		t.merging++
		t.mu.Unlock()
		t.cfg.RolledBack()
	}
	return t.update(func(d document) {
		if rolledBack {
			t.merging--
		}
		merged := d.merge(other)
		// If both members recorded incidents at the same time, neither has assessed them together.
		concurrent := slices.ContainsFunc(d.open(), func(i Incident) bool { _, known := other.Incidents[i.ID]; return !known })
		for id, i := range merged.Incidents {
			if _, known := d.Incidents[id]; !known && concurrent && !i.Repaired {
				i.Pending = true
			}
			d.Incidents[id] = i
		}
		for member, starts := range merged.Starts {
			d.Starts[member] = starts
		}
	})
}

// Run publishes local changes and closes incidents that are repaired, until ctx ends.
func (t *Tracker) Run(ctx context.Context) {
	tick := time.NewTicker(checkEvery)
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

// closeRepaired closes the incidents that were known before the members reported that they are in sync.
func (t *Tracker) closeRepaired(ctx context.Context) {
	open := t.Open()
	if len(open) == 0 || !t.cfg.InSync(ctx) {
		t.retrySave()
		return
	}
	t.record(func(d document) {
		for _, before := range open {
			if i, ok := d.Incidents[before.ID]; ok && !i.Pending {
				i.Repaired = true
				d.Incidents[i.ID] = i
			}
		}
	})
}

func (t *Tracker) retrySave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unsaved = t.unsaved && t.cfg.Save(t.state.Load().encoded) != nil // the first failure was logged
}

// record applies a local event, for a caller that has to go on even if the disk fails.
func (t *Tracker) record(change func(document)) {
	before := t.state.Load()
	if err := t.update(change); err != nil {
		t.cfg.Logger.Error("could not save the data-loss reports; retrying every second", "err", err)
	}
	if t.state.Load() != before {
		select {
		case t.changed <- struct{}{}:
		default:
		}
	}
}

// update lets change modify a copy of the document, assesses the pending incidents, and saves the
// result if it differs.
func (t *Tracker) update(change func(document)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.state.Load()
	d := document{}.merge(before.document)
	change(d)
	for _, i := range d.list(func(i Incident) bool { return i.Pending && t.ring != nil && t.merging == 0 }) {
		// With --durability os the operator has accepted that a power cut loses recent writes.
		if i.Pending = false; i.Cause != UncleanStop {
			i.Risk = worse(i.Risk, Assess(t.ring, t.cfg.Buckets(), d.lostCopies(i.ID), []Copies{i.Copies}))
		}
		d.Incidents[i.ID] = i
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
