// Package clocks compares a node's wall clock with the clocks of other members.
//
// A node alone cannot tell whether a step of its clock is an error or a correction. It therefore
// keeps recent readings of other clocks, and advances them with its monotonic clock, which no step
// affects. The first write after a step can then be judged without a message. See
// docs/decisions/0061.
//
// rules.go has the decisions, and watch.go collects their input.
package clocks

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/worker"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

const (
	// maxMembers limits the number of other clocks that a node reads.
	maxMembers = 6
	// The clocks are read at every checkInterval while a reading disagrees or is missing, and
	// otherwise at every refreshInterval.
	checkInterval   = time.Second
	refreshInterval = 30 * time.Second
	// readTimeout also limits the error of a reading.
	readTimeout = 2 * time.Second
	// startupPatience is how long a new process waits for a reading before it trusts its own clock.
	startupPatience = time.Minute
)

// clockEndpoint returns a member's wall clock in Unix microseconds.
var clockEndpoint = rpc.Endpoint[rpc.None, int64]{
	Kind: cluster.KindWallClock, Data: rpc.NoObjects, Request: rpc.Empty(), Response: rpc.JSON[int64](),
}

// Config connects a [Watch] to the node. All fields are required.
type Config struct {
	View func() *cluster.View // returns nil before there is a ring
	Call cluster.Call
	Now  func() time.Time // the wall clock
	// ReapEpoch returns the latest reap epoch, which is a time in Unix milliseconds.
	ReapEpoch func() uint64
	Logger    *slog.Logger
}

// Watch knows the clocks of some other members. It is safe for concurrent use, and its decisions
// never block.
type Watch struct {
	cfg     Config
	started time.Time
	latest  atomic.Pointer[readings] // never nil
}

// readings holds the responses to one round of requests.
type readings struct {
	askedAt time.Time // only its monotonic part is used
	clocks  []time.Time
}

// offsetsFrom compares the readings with now, the current time on the local wall clock. Each offset
// is too high by the time that its request has travelled.
func (r *readings) offsetsFrom(now time.Time) offsets {
	age := time.Since(r.askedAt)
	result := make(offsets, len(r.clocks))
	for i, clock := range r.clocks {
		result[i] = clock.Add(age).Sub(now)
	}
	return result
}

// New returns a Watch, which has no readings until its worker runs.
func New(cfg Config) *Watch {
	w := &Watch{cfg: cfg, started: time.Now()}
	w.latest.Store(&readings{})
	return w
}

// Register lets other members read this node's clock.
func (w *Watch) Register(s *rpc.Server) {
	clockEndpoint.Handle(s, func(context.Context, string, rpc.None) (int64, error) {
		return w.cfg.Now().UnixMicro(), nil
	})
}

// Worker returns the job that reads the other clocks. It needs a ring.
func (w *Watch) Worker() worker.Worker {
	return worker.Worker{Name: "clocks", Run: worker.Every(checkInterval, w.refresh)}
}

// MayStepBack reports whether the node's timestamps should return from last to the earlier time
// now, because the wall clock has been corrected. It logs each such step.
func (w *Watch) MayStepBack(now, last time.Time) bool {
	lead := last.Sub(now)
	isConfirmed := w.latest.Load().offsetsFrom(now).confirmCorrection(lead)

	// A recovery could mistake a new value with such a timestamp for a value that was reaped.
	isBeforeReaping := now.UnixMilli() <= int64(w.cfg.ReapEpoch())

	isCorrection := w.isOnlyMember() || isConfirmed && !isBeforeReaping
	if isCorrection {
		w.cfg.Logger.Warn("this node's clock was set back, and new writes use the new time; earlier writes keep their "+
			"timestamps, so a bucket drop needs a later --before to delete them", "latest_timestamp", last)
	}
	return isCorrection
}

// ConfirmedTime returns the time by which the node may delete data when its wall clock shows now.
// That is now, or an earlier time if no majority of the clocks has reached now.
func (w *Watch) ConfirmedTime(now time.Time) time.Time {
	if w.isOnlyMember() {
		return now
	}

	others := w.latest.Load().offsetsFrom(now)
	if len(others) == 0 && time.Since(w.started) < startupPatience {
		return time.UnixMilli(0)
	}
	return now.Add(-others.leadOverMajority())
}

func (w *Watch) isOnlyMember() bool {
	view := w.cfg.View()
	return view != nil && view.Self == 0 && len(view.Ring.Members()) == 1
}

// refresh reads the other clocks if that is due. If no member responds, it keeps the old readings,
// so that an isolated node still notices a step of its clock.
func (w *Watch) refresh(ctx context.Context) {
	members := membersToAsk(w.cfg.View())
	old := w.latest.Load()
	isComplete := len(old.clocks) >= len(members)
	isRecent := time.Since(old.askedAt) < refreshInterval
	if isComplete && isRecent && old.offsetsFrom(w.cfg.Now()).allAgree() {
		return
	}

	fresh := &readings{askedAt: time.Now()}
	for _, result := range clockEndpoint.Broadcast(ctx, w.cfg.Call, members, readTimeout, rpc.None{}) {
		if result.Err != nil {
			w.cfg.Logger.Debug("could not read the clock of a member", "member", result.Node, "err", result.Err)
			continue
		}
		fresh.clocks = append(fresh.clocks, time.UnixMicro(result.Response))
	}

	wasPaused := time.Since(fresh.askedAt) > 2*readTimeout
	if len(fresh.clocks) > 0 && !wasPaused {
		w.latest.Store(fresh)
	}
}

// membersToAsk returns the UUIDs of up to maxMembers usable members. Each node starts after its own
// index, which spreads the requests over a large cluster.
func membersToAsk(view *cluster.View) (uuids []string) {
	count := len(view.Ring.Members())
	for i := 1; i <= count && len(uuids) < maxMembers; i++ {
		member := (view.Self + i) % count
		if member != view.Self && view.Usable(member) {
			uuids = append(uuids, view.UUID(member))
		}
	}
	return uuids
}
