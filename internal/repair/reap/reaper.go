package reap

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/pinned"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// DefaultAfter is the default time for which a record is kept after its deletion or expiry. The
// proof needs no delay, but a client that retries a request must still find the outcome of its
// first attempt.
const DefaultAfter = 5 * time.Minute

// Config connects a [Reaper] to the node. Only the last group of fields is optional.
type Config struct {
	View   func() *cluster.View // returns nil before there is a ring
	Call   cluster.Call         // sends a request to another member's Serve
	Store  *storage.Store
	Counts *Counts
	Epochs *Epochs
	Grace  *cluster.Grace
	Local  LocalState
	// Wait blocks until the throttle allows background work that costs as much as transferring the
	// given number of objects.
	Wait func(ctx context.Context, objects int) error
	// Quarantine durably saves values of one partition outside the store, where an operator can
	// inspect them.
	Quarantine func([]cluster.Item) error
	// Settle runs a Paxos round for the linearizable key with the given name, which this node owns.
	// The round leaves the owners clean, and replaces an expired value with a tombstone.
	Settle func(ctx context.Context, name string) error

	// After is how long a record is kept after its deletion or expiry. The default is DefaultAfter,
	// and a negative value disables reaping.
	After time.Duration
	// Interval is the time between two checks for due records. The default is After, limited to
	// between 1 s and 20 s.
	Interval time.Duration
	Now      func() time.Time // the cluster's time
	Logger   *slog.Logger
	// RemovalTime returns the time by which records may be removed, or the Unix epoch if that time is unknown. The default is Now.
	RemovalTime func() time.Time
	// AwaitsRestore reports whether partitions have lost all their replicas, and the report is not acknowledged yet. The node
	// then objects to all rounds, so that a restore can take every missing key for lost.
	AwaitsRestore func() bool
}

// LocalState connects the reaper to the node's knowledge of misplaced and missing data.
type LocalState interface {
	// CheckMisplaced returns the reason why the node may have misplaced records, or "" if it has
	// none. handedOff counts the hints and misplaced records whose deletion the node has started,
	// and must be read after that check.
	CheckMisplaced() (reason string, handedOff uint64)
	// CheckStore returns an error if any part of the store must not be served because it is stale.
	// Handlers use it instead of the reap epochs, so that they apply the same rule as all other readers.
	CheckStore() error
	// CheckPartition is like CheckStore for the records of one partition.
	CheckPartition(partition uint16) error
	// IsRecovering reports whether the node may lack acknowledged writes of a partition.
	IsRecovering(partition uint16) bool
	// MarkRecovering durably marks a partition as recovering.
	MarkRecovering(partition uint16)
	// ReportRollback reports that the store is an old copy, so that any partition may lack writes.
	ReportRollback()
	// ReportLostHints reports that hints are about to be quarantined after corruption. A hint that
	// no owner knows may have been reaped, or may hold a write that has not been delivered yet.
	ReportLostHints(epoch uint64)
}

// Reaper reaps the partitions that its node leads, takes part in the rounds of other members, and
// revalidates a stale store. It is safe for concurrent use.
type Reaper struct {
	cfg           Config
	started       time.Time
	cooldowns     map[uint16]cooldown // used only by Run
	nextPartition int                 // the partition at which the next search starts; used only by Run

	reaped, quarantined atomic.Uint64
	hasPromised         atomic.Bool // this process has taken the promise step of a round

	// epochSem is held while the epoch of a round is stored, and while a rewind discards all
	// epochs. It is not a mutex, because simulated time stands still while a goroutine waits for a
	// mutex.
	epochSem chan struct{}

	dropMu         sync.Mutex // held while the drops of a page are queued; guards cancelledEpoch
	cancelledEpoch uint64     // rounds up to this epoch may no longer drop local records

	mu          sync.Mutex
	lastFailure string // the error of the last round or revalidation, or ""
}

// New returns a Reaper, which only serves requests until Run is called. [Epochs.InitFromStore] must
// have been called.
func New(cfg Config) *Reaper {
	cfg.After = cmp.Or(cfg.After, DefaultAfter)
	cfg.Interval = cmp.Or(cfg.Interval, min(max(cfg.After, time.Second), 20*time.Second))
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.RemovalTime == nil {
		cfg.RemovalTime = cfg.Now
	}
	return &Reaper{
		cfg: cfg, started: time.Now(), cooldowns: map[uint16]cooldown{},
		cancelledEpoch: cfg.Store.ReapNumber(), epochSem: make(chan struct{}, 1),
	}
}

// Run reaps records and revalidates a stale store until ctx is done, and then returns nil. Call it
// once, after the ring is known.
func (r *Reaper) Run(ctx context.Context) error {
	// Revalidation has its own goroutine, because a round may wait a long time for other members,
	// and a stale store serves no reads in the meantime.
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { r.revalidateLoop(ctx) })
	for check, more := 0, false; r.cfg.After > 0 && (more || sleepOrWake(ctx, r.cfg.Interval, nil)); {
		if !more {
			check++
		}
		more = false
		if v := r.cfg.View(); v.Self >= 0 && r.cfg.Epochs.CheckStore() == nil {
			err := r.dropExpiredByTTL(ctx, v)
			if err == nil {
				if !isTurnToLead(check, v.Self, len(v.Ring.Members())) {
					continue // The status keeps the outcome of the last round.
				}
				more, err = r.leadRound(ctx, v)
			}
			r.recordOutcome(err, slog.LevelDebug, "tombstone reaping is postponed")
		}
	}
	return nil
}

// leadersPerInterval limits how many members start a round in one Config.Interval.
const leadersPerInterval = 10

// isTurnToLead reports whether the member with the index self may start a round at its check with the given number. In
// each round every member sends a barrier to every other member, so the members of a large cluster take turns, and each
// round reaps more records.
func isTurnToLead(check, self, members int) bool {
	period := (members + leadersPerInterval - 1) / leadersPerInterval
	return check%period == self%period
}

// recordOutcome saves the outcome of a round or revalidation for Status, and logs an error unless
// it equals the previous one.
func (r *Reaper) recordOutcome(err error, level slog.Level, message string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.lastFailure
	if r.lastFailure = ""; err != nil {
		if r.lastFailure = pinned.Reveal(err.Error()); r.lastFailure != before {
			r.cfg.Logger.Log(context.Background(), level, message, "why", err)
		}
	}
}

// sleepOrWake waits for d, or until wake has a token. It returns false if ctx is done.
func sleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// CanDropByTTL reports whether this node would drop the object without a round. Repair need not
// store such an object. Otherwise owners whose clocks differ would keep sending it back and forth.
func (r *Reaper) CanDropByTTL(name string, o vclock.Object) bool {
	return r.cfg.After > 0 && r.cfg.Counts.canDropByTTL(name, o, r.confirmedMillis())
}

func (r *Reaper) nowMillis() int64 { return r.cfg.Now().UnixMilli() }

func (r *Reaper) confirmedMillis() int64 { return r.cfg.RemovalTime().UnixMilli() }

// dueCutoff returns the latest due time, in Unix milliseconds, with which a record may be reaped
// according to this node.
func (r *Reaper) dueCutoff() int64 { return r.confirmedMillis() - r.cfg.After.Milliseconds() }

// MayHaveReaped reports whether the record of a key in the given partition may have been dropped although it had a write at or
// after since.
func (r *Reaper) MayHaveReaped(key ring.Key, partition uint16, since int64) bool {
	age := r.cfg.Now().UnixMilli() - since
	mayBeDroppedByTTL := age >= day
	mayHaveBeenDue := age >= r.cfg.After.Milliseconds()
	hasHadRound := since <= int64(min(r.cfg.Epochs.ForPartition(partition), r.cfg.Epochs.forBucket(key)))

	return mayBeDroppedByTTL || mayHaveBeenDue && hasHadRound
}

// isLeader reports whether this node leads the rounds of a partition. The leader is the first
// owner, which owns the partition for every n_val.
func isLeader(v *cluster.View, partition uint16) bool {
	return v.Ring.Preference(partition)[0] == v.Self
}
