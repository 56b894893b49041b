package actors

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// File is the metadata file that holds the ticket. Losing it only causes new actors.
const File = "actors.json"

const (
	// tokenTimeout is how long the other members can delay a shutdown or a start.
	tokenTimeout = time.Second
	// nextKeeperAfter is how long a request for a token waits before another member is asked too.
	nextKeeperAfter = 400 * time.Millisecond
	// suspectPause is the shortest pause or clock jump that is taken for a restored virtual machine.
	suspectPause = 5 * time.Second
)

// Config connects a [Service] to the node. All fields are required.
type Config struct {
	Files     datadir.Files
	View      func() *cluster.View
	AddressOf func(member string) (string, error)
	Call      cluster.Call
	CallAddr  cluster.CallAddr
	// LongestPause returns the longest pause of this process, or jump of its clock in either direction.
	LongestPause func() time.Duration
	Logger       *slog.Logger
}

// Service passes this node's actors from one process to the next, and keeps the tokens of the other
// members. The node calls Open, Continue, RequestToken and SaveTicket in this order, each at most once.
// The other methods are safe for concurrent use.
type Service struct {
	cfg Config

	previous ticket // left by the previous process
	isErased bool
	next     ticket // for the next process

	isStopping    atomic.Bool
	wasRolledBack atomic.Bool
	continuedRun  atomic.Uint64

	mu     sync.Mutex
	tokens map[string]string // by member UUID; they must never be saved
}

// Open moves the ticket from the disk into memory. It must run before the store opens. A problem
// with the file only causes new actors.
func Open(cfg Config) *Service {
	s := &Service{cfg: cfg, tokens: map[string]string{}}

	saved, err := datadir.LoadJSON[ticket](cfg.Files, File)
	if errors.Is(err, fs.ErrNotExist) || err == nil && saved == (ticket{}) {
		return s
	}
	if err != nil {
		cfg.Logger.Warn("could not read a metadata file; recreating it", "file", File, "err", err)
	}
	s.previous = saved

	if err := datadir.SaveJSON(cfg.Files, File, ticket{}); err != nil {
		cfg.Logger.Warn("could not update a metadata file", "file", File, "err", err)
		return s
	}
	s.isErased = true
	return s
}

// Continue lets the store continue the actors of the previous process if that is safe, and logs the
// decision. Call it after the other members have had the chance to prove a rollback.
func (s *Service) Continue(ctx context.Context, store *storage.Store, isRecovering, isClockBehind func() bool) {
	// The token is used up even if another condition fails, so that no copy of the ticket stays valid.
	isRedeemed := s.redeemToken(ctx)

	why := decide(evidence{
		ticket:        s.previous,
		isErased:      s.isErased,
		store:         store.InitialFingerprint(),
		isIntact:      store.IsIntact(),
		isRecovering:  isRecovering(),
		isClockBehind: isClockBehind(),
		isRedeemed:    isRedeemed,
	})
	if why != noObjection {
		s.cfg.Logger.Info("using new actor ids in vector clocks", "why", string(why))
		return
	}

	store.ContinueActors(vclock.Actor{Run: s.previous.Run, Epoch: s.previous.Epoch})
	s.continuedRun.Store(s.previous.Run)
	s.cfg.Logger.Info("continuing the previous actor ids in vector clocks")
}

// ContinuedRun returns the run of the actors that this process has continued, or 0.
func (s *Service) ContinuedRun() uint64 { return s.continuedRun.Load() }

// redeemToken reports whether this process was the first to present the previous process's token.
func (s *Service) redeemToken(ctx context.Context) bool {
	if s.previous.Token == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()

	isValid, err := redeemEndpoint.Call(ctx, s.cfg.CallAddr, s.previous.Keeper, s.previous.Token)
	if err != nil {
		s.cfg.Logger.Debug("could not redeem the token for the actor ids", "address", s.previous.Keeper, "err", err)
		return false
	}
	return isValid
}

// RequestToken obtains a token for the ticket, if a member issues one in time. Call it as late as
// possible before the peer port closes, because any later snapshot of the memory contains the token.
func (s *Service) RequestToken() {
	s.isStopping.Store(true)
	if !s.isSuspect() {
		s.next = s.askKeepers()
	}
	s.next.WasSuspect = s.isSuspect()
}

// askKeepers returns a ticket with the first token that a member issues, or an empty ticket. Any
// further token is never saved, so no process can redeem it.
func (s *Service) askKeepers() (first ticket) {
	ctx, cancel := context.WithTimeout(context.Background(), tokenTimeout)
	defer cancel()

	var once sync.Once
	var requests sync.WaitGroup
	for _, member := range possibleKeepers(s.cfg.View()) {
		if ctx.Err() != nil {
			break
		}

		done := make(chan struct{})
		requests.Go(func() {
			defer close(done)
			issued, err := s.requestTokenFrom(ctx, member)
			if err != nil {
				s.cfg.Logger.Debug("could not get a token for the actor ids", "member", member, "err", err)
				return
			}
			once.Do(func() { first = issued })
			cancel()
		})

		select {
		case <-done:
		case <-time.After(nextKeeperAfter):
		}
	}

	requests.Wait()
	return first
}

func (s *Service) requestTokenFrom(ctx context.Context, member string) (ticket, error) {
	addr, err := s.cfg.AddressOf(member)
	if err != nil {
		return ticket{}, err
	}

	token, err := issueEndpoint.Call(ctx, s.cfg.Call, member, rpc.None{})
	return ticket{Keeper: addr, Token: token}, err
}

// possibleKeepers returns the other members that are up. Those in other zones come first, because
// the nodes of one zone may restart together.
func possibleKeepers(v *cluster.View) []string {
	if v == nil || v.Self < 0 {
		return nil
	}

	var otherZones, ownZone []string
	members := v.Ring.Members()
	for i, m := range members {
		switch {
		case i == v.Self || m.Dead || !v.Alive[i]:
		case m.Zone == members[v.Self].Zone:
			ownZone = append(ownZone, m.UUID)
		default:
			otherZones = append(otherZones, m.UUID)
		}
	}
	return append(otherZones, ownZone...)
}

// SaveTicket saves the ticket for the next process. The store's Close must have returned nil.
func (s *Service) SaveTicket(store *storage.Store) {
	if err := s.saveTicket(store); err != nil {
		s.cfg.Logger.Warn("could not record the shutdown; the next start will use new actor ids in vector clocks", "err", err)
	}
}

func (s *Service) saveTicket(store *storage.Store) error {
	fingerprint, err := store.FinalFingerprint()
	if err != nil {
		return err
	}
	last := store.FinalActor()

	s.next.Store = fingerprint
	s.next.WasIntact = store.IsIntact()
	s.next.Run = last.Run
	s.next.Epoch = last.Epoch
	return datadir.SaveJSON(s.cfg.Files, File, s.next)
}

// RecordRollback records that this node has returned to an earlier state, which may include its memory.
func (s *Service) RecordRollback() { s.wasRolledBack.Store(true) }

// isSuspect reports whether the memory of this process may have been restored from a snapshot. The
// process may then have forgotten dots that it assigned, and may hold tokens that it has redeemed.
// Once the result is true, it stays true.
func (s *Service) isSuspect() bool {
	return s.wasRolledBack.Load() || s.cfg.LongestPause() >= suspectPause
}
