package claims

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

const (
	// maxMarking limits the marks that are stored in the background. A further request stores its mark before it responds.
	maxMarking = 256
	// endTimeout limits each read and write that ends a claim.
	endTimeout = 2 * time.Second
)

// Coordinator reads and writes objects on their replicas. *quorum.Coordinator implements it.
type Coordinator interface {
	Get(context.Context, quorum.GetRequest) (quorum.GetResult, error)
	Put(context.Context, quorum.PutRequest) (quorum.PutResult, error)
}

// Config holds the dependencies of a [Service].
type Config struct {
	Coordinator Coordinator
	View        func() *cluster.View
	Properties  func() *props.Set
	Clock       cluster.Clock
	Go          func(task func()) // starts a task, for which the service waits
	Logger      *slog.Logger
}

// Service stores the claims of the writes that one node receives. It is safe for concurrent use.
type Service struct {
	cfg       Config
	marking   chan struct{} // has one element for each mark that is being stored in the background
	closeOnce sync.Once
}

// New returns a service that needs a call of Close.
func New(cfg Config) *Service { return &Service{cfg: cfg, marking: make(chan struct{}, maxMarking)} }

// Close waits for the background work. Later marks are stored before their requests respond.
func (s *Service) Close() {
	s.closeOnce.Do(func() {
		for range maxMarking {
			s.marking <- struct{}{}
		}
	})
}

// Claim is the claim of one attempt. Call Wait, and then at most one of MarkApplied and Release.
type Claim struct {
	service *Service
	scope   string // of the attempt
	put     quorum.PutRequest
	calls   sync.WaitGroup

	read    quorum.GetResult
	readErr error
	stored  quorum.PutResult
	putErr  error
}

// Start begins to store a claim for an attempt of w, which has the given options, and to read the other claims.
//
// The two run in parallel, so concurrent attempts can miss each other. However, an attempt that starts after another one may
// have written always finds that one's claim.
func (s *Service) Start(ctx context.Context, w Write, options quorum.Options) *Claim {
	c := s.Find(ctx, w, options)
	if c.putErr != nil {
		return c
	}

	c.calls.Add(1)
	s.cfg.Go(func() {
		defer c.calls.Done()
		c.stored, c.putErr = s.cfg.Coordinator.Put(ctx, c.put)
	})
	return c
}

// Find is like Start, but stores nothing. Call only Wait on its result.
func (s *Service) Find(ctx context.Context, w Write, options quorum.Options) *Claim {
	view := s.cfg.View()
	if view == nil {
		return &Claim{service: s, putErr: quorum.ErrNotReady}
	}

	bucket := s.cfg.Properties().Bucket(bucketType, bucketName)
	c := &Claim{service: s, put: quorum.PutRequest{
		Key: w.claimKey(view.Ring.Partition), RequestID: vclock.NewRequestID(), Attempt: 1, Expiry: s.expiry(), ReturnBody: true,
		Options: optionsFor(options, bucket.NVal, bucket.PerZone),
	}}
	if view.Self >= 0 && options.CountsOneZone(bucket.PerZone) {
		c.scope = coverage.ZoneOf(view.Ring, view.Self)
	}

	c.calls.Add(1)
	s.cfg.Go(func() {
		defer c.calls.Done()
		c.read, c.readErr = s.cfg.Coordinator.Get(ctx, quorum.GetRequest{Key: c.put.Key, Options: c.put.Options, IsTiny: true})
	})
	return c
}

func (s *Service) expiry() int64 { return s.cfg.Clock.Now().Add(Period).UnixMilli() }

// optionsFor returns the options for the claim of a write. A write that accepts one replica or one zone has chosen
// availability, so its claim needs no more than that.
func optionsFor(write quorum.Options, nVal int, isPerZone bool) quorum.Options {
	o := quorum.Options{N: nVal, NotFoundOK: true, Timeout: write.Timeout, PreferLocal: write.PreferLocal || write.WritesLocally()}
	switch {
	case write.W == 1:
		o.R, o.W, o.Sloppy = 1, 1, write.Sloppy
	case isPerZone && !write.CountsOneZone(true):
		o.R, o.W = quorum.LevelEachQuorum, quorum.LevelEachQuorum
	default:
		o.R, o.W = quorum.LevelQuorum, quorum.LevelQuorum
	}
	return o
}

var (
	// ErrTooManyAttempts means that the write has as many claims as a key can have siblings.
	ErrTooManyAttempts = errors.New("claims: too many attempts of the write have an unknown outcome")
	// ErrTooManyIDs means that a [LimitedStore] has refused the claim.
	ErrTooManyIDs = errors.New("claims: an owner has reached its limit of stored ids")
)

// Wait returns the history of the write. After an error, the attempt must not write. Wait may be called more than once.
func (c *Claim) Wait() (History, error) {
	c.calls.Wait()

	history := historyOf(c.seen(), c.put.RequestID, c.scope, c.service.cfg.Clock.Now())
	if history.WasApplied() {
		return history, nil // The attempt will not be applied, so it needs no claim.
	}

	if refusal, isRefused := errors.AsType[*quorum.RefusedError](c.putErr); isRefused {
		switch refusal.Reason {
		case quorum.TooManySiblings:
			return History{}, ErrTooManyAttempts
		case quorum.TooLarge:
			return History{}, ErrTooManyIDs
		}
	}

	// Only an owner can say that there is no claim, but a write that accepts one replica may go to a fallback node.
	_, hasMissedOwners := errors.AsType[*quorum.UnsatisfiedError](c.readErr)
	if hasMissedOwners && c.put.R == 1 {
		return history, c.putErr
	}
	return history, cmp.Or(c.putErr, c.readErr)
}

func (c *Claim) seen() vclock.Object {
	merged, _ := vclock.Merge(c.read.Object, c.stored.Object)
	return merged
}

// MarkApplied adds the mark of this attempt to the earlier ones, if possible in the background. If the mark is lost, a retry
// only needs the proof for timed ids.
func (c *Claim) MarkApplied(value Mark) {
	s := c.service
	mark := func() {
		seen := c.seen()
		all := marksOf(otherClaims(seen, c.put.RequestID, s.cfg.Clock.Now()))
		all.raise(c.scope, value)

		c.end(quorum.PutRequest{Context: seen.Context(), Value: all.encode(), Expiry: s.expiry()})
	}

	select {
	case s.marking <- struct{}{}:
		s.cfg.Go(func() {
			defer func() { <-s.marking }()
			mark()
		})
	default:
		mark()
	}
}

// Release withdraws the claim of an attempt that has certainly written nothing, so that a much later attempt is not refused.
// It blocks, because the claim of the client's next attempt would keep it from withdrawing this one.
func (c *Claim) Release() {
	s := c.service

	// A put that has failed returns no object, but some replicas may have its claim.
	find := quorum.GetRequest{Key: c.put.Key, Options: c.endOptions()}
	find.WantedR = quorum.LevelAll
	got, err := s.cfg.Coordinator.Get(context.Background(), find)
	if err != nil {
		s.logLostOutcome(err)
		return
	}

	// A context cannot name one sibling alone.
	hasOthers := len(otherClaims(got.Object, c.put.RequestID, s.cfg.Clock.Now())) > 0
	if got.Object.HasRequest(c.put.RequestID) && !hasOthers {
		c.end(quorum.PutRequest{Context: got.Object.Context(), Deleted: true})
	}
}

// end stores the write that replaces the claim.
func (c *Claim) end(put quorum.PutRequest) {
	put.Key, put.Options = c.put.Key, c.endOptions()
	if _, err := c.service.cfg.Coordinator.Put(context.Background(), put); err != nil {
		c.service.logLostOutcome(err)
	}
}

func (c *Claim) endOptions() quorum.Options {
	return quorum.Options{N: c.put.N, R: 1, W: 1, NotFoundOK: true, Sloppy: true, Timeout: endTimeout}
}

func (s *Service) logLostOutcome(err error) {
	s.cfg.Logger.Debug("could not store the outcome of a write, so a late retry may get outcome_unknown", "err", err)
}
