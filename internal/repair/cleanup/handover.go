package cleanup

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

const (
	// waitMax bounds the wait before a partition is tried again. The wait begins at Config.Every
	// and doubles with each pass that left strays. It ends early when a member comes back or the
	// owners change.
	waitMax = 30 * time.Second
	// agreementLasts is how long the members' answer that they agree is relied on.
	agreementLasts = 5 * time.Second
)

// Handover hands the strays of one node to their owners. Make it with New and Run it once.
type Handover struct {
	cfg     Config
	started atomic.Bool
	handed  atomic.Uint64

	mu      sync.Mutex
	waiting string // see Status
}

// remainder is what is known of a partition that still has strays.
type remainder struct {
	given uint64 // Found.Sum of the strays that all owners have already; 0 if they do not
	wait  time.Duration
	retry time.Time
}

// New returns a Handover that does nothing before Run.
func New(cfg Config) *Handover {
	if cfg.Every <= 0 {
		cfg.Every = 3 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Handover{cfg: cfg}
}

// Status returns the present state.
func (h *Handover) Status() Status {
	s := Status{Handed: h.handed.Load()}
	for _, f := range h.cfg.Found() {
		s.Records += f.Records
	}
	if s.Records > 0 {
		h.mu.Lock()
		defer h.mu.Unlock()
		s.Waiting = h.waiting
	}
	return s
}

// Run hands strays over until ctx ends, and then returns nil. It is called once.
func (h *Handover) Run(ctx context.Context) error {
	if h.started.Swap(true) {
		return errors.New("Handover.Run was already called")
	}
	var last *cluster.View // the view of the latest pass
	var usable []bool      // by member, whether it could be reached then
	rest := map[uint16]*remainder{}
	for {
		if timeutil.Sleep(ctx, timeutil.Jitter(h.cfg.Every, h.cfg.Every/3)) != nil {
			return nil
		}
		found, view := h.cfg.Found(), h.cfg.View()
		if len(found) == 0 || view == nil {
			clear(rest)
			continue
		}
		now := usableMembers(view)
		if last == nil || !sameOwners(view, last) || !slices.Equal(now, usable) {
			clear(rest) // the reason why strays were left may be gone, and the owners may be others
		}
		last, usable = view, now
		h.runPass(ctx, &pass{h: h, view: view, usable: usable, silent: map[int]error{}}, found, rest)
	}
}

// runPass hands over the partitions whose wait is over.
func (h *Handover) runPass(ctx context.Context, p *pass, found []Found, rest map[uint16]*remainder) {
	now := time.Now()
	tried := false
	for _, f := range found {
		l := rest[f.Partition]
		if l == nil {
			l = &remainder{wait: h.cfg.Every}
			rest[f.Partition] = l
		}
		if now.Before(l.retry) {
			continue
		}
		tried = true
		// If all owners have the strays already, they are sent again only when they may be deleted:
		// as the last comparison before that.
		why := p.mayDrop(ctx, f.Partition)
		if why == nil || l.given != f.Sum {
			l.given = 0
			if p.handOver(ctx, f.Partition) {
				l.given = f.Sum
			}
		}
		if ctx.Err() != nil {
			return
		}
		l.retry = time.Now().Add(l.wait)
		l.wait = min(2*l.wait, waitMax)
	}
	if tried {
		h.report(p)
	}
}

// report stores why strays were left, for Status, and logs each new reason once.
func (h *Handover) report(p *pass) {
	why := ""
	if p.err != nil {
		why = p.err.Error()
	}
	h.mu.Lock()
	news := why != h.waiting
	h.waiting = why
	h.mu.Unlock()
	if p.dropped > 0 {
		h.cfg.Logger.Info("transferred misplaced records to their owners", "records", p.dropped)
	}
	if news && why != "" {
		h.cfg.Logger.Warn("cannot transfer misplaced records to their owners yet", "why", why)
	}
}

// sameOwners reports whether every key has the same owners in both.
func sameOwners(a, b *cluster.View) bool { return a.Ring == b.Ring && a.Placement == b.Placement }

// usableMembers returns for each member whether it can be reached now.
func usableMembers(v *cluster.View) []bool {
	list := make([]bool, len(v.Alive))
	for i := range list {
		list[i] = v.Usable(i)
	}
	return list
}
