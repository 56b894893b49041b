package reap

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// DefaultAfter is how long a record stays after its end. The proof needs no time. Clients do: one that repeats a request
// must still find what became of it.
const DefaultAfter = 5 * time.Minute

// Config connects a [Reaper]. Only the last group of fields may be left out.
type Config struct {
	View   func() *cluster.View // nil before there is a ring
	Call   cluster.Call         // answered by Serve
	Store  *storage.Store
	Census *Census
	Ledger *Ledger
	Grace  *cluster.Grace
	Copies Copies
	// Wait blocks until background work may be done that is worth moving so many objects.
	Wait func(ctx context.Context, objects int) error
	// SetAside makes values of one partition durable outside of the store, for an operator.
	SetAside func([]cluster.Item) error

	After  time.Duration    // a record stays so long after its end; DefaultAfter; negative: for ever
	Every  time.Duration    // between two looks for records that are due; After, within 1 s and 20 s
	Now    func() time.Time // the wall clock
	Logger *slog.Logger
}

// Copies is what the node knows of copies that are not where they belong.
type Copies interface {
	// Elsewhere returns why the node may have records that others own, "" if it has none. passed counts the hints and
	// strays that it has begun to delete; it is read after the other.
	Elsewhere() (why string, passed uint64)
	// Unsure reports whether the node may lack acknowledged writes of a partition.
	Unsure(partition uint16) bool
	// Recover durably marks a partition as recovering.
	Recover(partition uint16)
	// RolledBack reports that the store is an old copy, so that any partition may lack writes.
	RolledBack()
	// LoseHints reports that hints are about to be quarantined after corruption. A hint that no owner
	// knows may have been reaped, or may be a copy of a write that has not been delivered yet.
	LoseHints(reapNumber uint64)
}

// Reaper reaps the partitions that its node leads, and takes part in the rounds of the others. It is safe for concurrent
// use.
type Reaper struct {
	cfg     Config
	started time.Time
	rests   map[uint16]rest // Run's own
	next    int             // Run's own: the partition at which the next search begins

	reaped, setAside atomic.Uint64
	tookPart         atomic.Bool // this process has promised a round

	// numbering has a token while the number of a round is stored, and while a rewind discards all
	// numbers. It is not a mutex, because simulated time stands still while a goroutine waits for one.
	numbering chan struct{}

	dropping sync.Mutex // held while the drops of a page are queued; guards void
	void     uint64     // rounds up to this number drop nothing here any more

	mu      sync.Mutex
	failure string // of the last round or sifting; "" if that went well
}

// New returns a reaper that only serves requests until it is run. [Ledger.Opened] must have been called.
func New(cfg Config) *Reaper {
	cfg.After = cmp.Or(cfg.After, DefaultAfter)
	cfg.Every = cmp.Or(cfg.Every, min(max(cfg.After, time.Second), 20*time.Second))
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Reaper{cfg: cfg, started: time.Now(), rests: map[uint16]rest{}, void: cfg.Store.ReapNumber(), numbering: make(chan struct{}, 1)}
}

// Run reaps and sifts until ctx ends. It is called once, when there is a ring, and returns nil.
func (r *Reaper) Run(ctx context.Context) error {
	// A round may wait long for other members, and an outdated node serves no read until it has sifted.
	var sifting sync.WaitGroup
	defer sifting.Wait()
	sifting.Go(func() { r.keepCurrent(ctx) })
	for more := false; r.cfg.After > 0 && (more || pause(ctx, r.cfg.Every, nil)); {
		more = false
		if v := r.cfg.View(); v.Self >= 0 && r.cfg.Ledger.Outdated() == nil {
			err := r.dropLapsed(ctx, v)
			if err == nil {
				more, err = r.lead(ctx, v)
			}
			r.report(err, slog.LevelDebug, "tombstone reaping is postponed")
		}
	}
	return nil
}

// report keeps the outcome for Status, and logs a failure unless it is the same as before.
func (r *Reaper) report(err error, level slog.Level, message string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.failure
	if r.failure = ""; err != nil {
		if r.failure = err.Error(); r.failure != before {
			r.cfg.Logger.Log(context.Background(), level, message, "why", err)
		}
	}
}

// pause waits for a time or a token. It returns false when ctx has ended.
func pause(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Lapsed reports whether this node would drop the object by itself. Repair need not store it: owners whose clocks differ
// would hand it to and fro.
func (r *Reaper) Lapsed(name string, o vclock.Object) bool {
	return r.cfg.After > 0 && r.cfg.Census.lapsed(name, o, r.now())
}

func (r *Reaper) now() int64 { return r.cfg.Now().UnixMilli() }

// cutoff returns the instant up to which records are due by this node's clock.
func (r *Reaper) cutoff() int64 { return r.now() - r.cfg.After.Milliseconds() }

// leads reports whether this node is the first owner of a partition. That one owns it at every n_val.
func leads(v *cluster.View, partition uint16) bool { return v.Ring.Preference(partition)[0] == v.Self }
